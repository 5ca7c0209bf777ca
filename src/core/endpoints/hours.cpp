#include "core/endpoints/hours.h"

#include <algorithm>
#include <ctime>
#include <optional>
#include <string_view>

#include <fmt/format.h>

#include "core/base/characters.h"

namespace tideline::answers {
namespace {

constexpr int kMinutesPerHour = 60;
constexpr int kMinutesPerDay = 24 * kMinutesPerHour;
// One for each hour of the day.
constexpr std::size_t kDailyPeriodsMax = 24;

// "6:05" or "06:05", up to "24:00".
std::optional<int> parse_minute(std::string_view text) {
  std::string clock(trim_blanks(text));
  if (clock.size() == 4) clock.insert(0, "0");
  if (clock.size() != 5 || clock[2] != ':') return std::nullopt;
  clock.erase(2, 1);
  if (clock.find_first_not_of("0123456789") != std::string::npos) return std::nullopt;
  const int digits = std::stoi(clock), minutes = digits % 100, total = (digits / 100 * kMinutesPerHour) + minutes;
  return minutes < kMinutesPerHour && total <= kMinutesPerDay ? std::optional(total) : std::nullopt;
}

Result<DailyPeriod> read_daily_period(const YamlNode& node) {
  constexpr const char* kExpected = "expected local times on a 24-hour clock, such as \"22:00-06:00\", or a list of such periods";
  const Result<std::string> text = node.text();
  if (!text) return node.error(kExpected);
  const std::size_t dash = text->find('-');
  if (dash == std::string::npos) return node.error(kExpected);
  const std::optional<int> begin = parse_minute(text->substr(0, dash)), end = parse_minute(text->substr(dash + 1));
  if (!begin || !end || *begin == kMinutesPerDay) return node.error(kExpected);
  if (*begin == *end) return node.error("the period ends when it begins: for the whole day, remove `hours`");
  return DailyPeriod{.begin = *begin, .end = *end};
}

}  // namespace

Result<std::vector<DailyPeriod>> read_hours(const YamlNode& node) {
  std::vector<DailyPeriod> hours;
  if (!node.present()) return hours;
  const auto list = node.list();
  if (list && (list->empty() || list->size() > kDailyPeriodsMax))
    return node.error(fmt::format("expected 1 to {} periods, such as [\"22:00-06:00\", \"12:00-13:00\"]", kDailyPeriodsMax));
  for (const YamlNode& period : list ? *list : std::vector{node}) {
    TIDELINE_TRY(hours.emplace_back(), read_daily_period(period));
  }
  return hours;
}

std::vector<std::string> hours_texts(const std::vector<DailyPeriod>& hours) {
  std::vector<std::string> texts;
  texts.reserve(hours.size());
  for (const DailyPeriod& period : hours) texts.push_back(minute_text(period.begin) + "-" + minute_text(period.end));
  return texts;
}

int local_minute(std::int64_t ms) {
  // Otherwise localtime_r() keeps the zone of its first call, although the machine's zone may be set later.
  ::tzset();
  const std::time_t seconds = ms / 1000;
  std::tm local{};
  if (::localtime_r(&seconds, &local) == nullptr) return 0;
  return (local.tm_hour * kMinutesPerHour) + local.tm_min;
}

std::string minute_text(int minute) { return fmt::format("{:02}:{:02}", minute / kMinutesPerHour, minute % kMinutesPerHour); }

bool is_within(const std::vector<DailyPeriod>& hours, std::int64_t ms) {
  if (hours.empty()) return true;
  const int minute = local_minute(ms);
  return std::ranges::any_of(hours, [minute](const DailyPeriod& period) {
    const bool has_begun = minute >= period.begin, has_ended = minute >= period.end;
    return period.begin < period.end ? has_begun && !has_ended : has_begun || !has_ended;
  });
}

}  // namespace tideline::answers
