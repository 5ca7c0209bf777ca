#include "core/series/time_choice.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <functional>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

constexpr std::size_t kTimeColumnsMax = 64;
constexpr std::size_t kLatestTimesMax = 200'000;
// A coarse clock gives several readings one time, but the time of the last boot or service changes far more rarely.
constexpr std::size_t kReadingsPerTimeMax = 16;
// Ids go up and down. A clock steps back in at most one of so many changes.
constexpr std::size_t kChangesPerStepBack = 5;
// Between a live time and its arrival.
constexpr double kNearArrivalMs = 15 * 60'000;

// Whole names, without separators. A word proves nothing: "energy_received" and "run_time" are meters, and so may "received" be.
constexpr auto kUnixTimeNames = std::to_array<std::string_view>(
    {"at",      "clock",     "created",    "createdat",  "dt",         "epoch",     "epochtime",  "eventtime",
     "logged",  "loggedat",  "measuredat", "receivedat", "recordedat", "sampledat", "sampletime", "sentat",
     "t",       "time",      "timestamp",  "ts",         "tst",        "unix",      "unixtime",   "unixtimestamp",
     "updated", "updatedat", "utc",        "utctime",    "when",       "zeit",      "zeitstempel"});
constexpr auto kUnixTimeUnits = std::to_array<std::string_view>({"", " s", " ms", " us", " ns", " utc"});

bool has_time_name(std::string_view name) {
  std::string words = lower_case(name);
  std::ranges::replace_if(
      words, [](char each) { return std::string_view("_-.()[]").find(each) != std::string_view::npos; }, ' ');
  const std::string_view whole = trim_blanks(words);
  return is_time_name(name) || std::ranges::any_of(kUnixTimeUnits, [&](std::string_view unit) {
           if (!whole.ends_with(unit)) return false;
           std::string joined(whole.substr(0, whole.size() - unit.size()));
           std::erase(joined, ' ');
           return std::ranges::count(kUnixTimeNames, joined) > 0;
         });
}

// In milliseconds.
std::optional<double> position_of(const WrittenTime& time) {
  if (time.number) return *time.number * format_of_number(*time.number, ClockKind::kUnix, 0).unit_ms;
  const auto cell = parse_time_cell(time.text, DateOrder::kUnknown);
  if (!cell) return std::nullopt;
  return *std::ranges::find_if(cell->ms, [](const auto& ms) { return ms.has_value(); });
}

}  // namespace

std::optional<double> unix_time_of(std::string_view text) {
  constexpr std::size_t kDigitsMin = 10;
  double number = 0;
  if (text.size() < kDigitsMin) return std::nullopt;
  const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || rest != text.data() + text.size() || !(number >= 1e9)) return std::nullopt;
  const NumberFormat format = format_of_number(number, ClockKind::kUnknown, 0);
  // Small units could also show dates before 2001, but such numbers are counters far more often.
  return format.is_date && number * format.unit_ms >= 1e12 ? std::optional(number) : std::nullopt;
}

void TimeChoice::observe(const Reading& reading, const ReadingArrival& arrival) {
  if (latest_.size() > kLatestTimesMax) latest_.clear();
  for (const WrittenTime& time : reading.possible_times) {
    auto column = std::ranges::find(columns_, time.name, &Column::name);
    const std::optional<double> position = position_of(time);
    if (!position || (column == columns_.end() && columns_.size() == kTimeColumnsMax)) continue;
    if (column == columns_.end())
      column = columns_.insert(
          column, {.name = time.name, .is_number = time.number.has_value(), .has_time_name = has_time_name(time.name)});
    column->is_prompt = arrival.wall_ms && *position <= *arrival.wall_ms + kNearArrivalMs &&
                        *position >= *arrival.wall_ms - arrival.waited.value_or(Millis(0)).count() - kNearArrivalMs;
    const std::hash<std::string_view> hash;
    const auto [latest, is_new] =
        latest_.try_emplace(31 * (31 * hash(arrival.sensor) + hash(reading.sensor)) + hash(time.name), *position);
    if (is_new) continue;
    ++column->steps;
    column->prompt_steps += column->is_prompt ? 1U : 0U;
    column->advance_ms += *position - latest->second;
    if (*position != latest->second) ++(*position > latest->second ? column->rises : column->falls);
    latest->second = *position;
  }
}

bool TimeChoice::Column::is_clock() const {
  if (is_number && !has_time_name && !is_prompt && 2 * prompt_steps <= steps) return false;
  const std::size_t changes = rises + falls;
  return changes > 0 && kReadingsPerTimeMax * changes >= steps && kChangesPerStepBack * std::min(rises, falls) <= changes;
}

std::vector<std::string> TimeChoice::clocks() const {
  const bool has_text = std::ranges::any_of(columns_, [](const Column& each) { return !each.is_number && each.is_clock(); });
  std::vector<std::string> names;
  double first_ms = 0;
  for (const Column& column : columns_) {
    if (!column.is_clock() || (has_text && column.is_number)) continue;
    // As the start and the end of an interval do, or the times of sending and receiving.
    const bool keeps_pace = first_ms != 0 && column.advance_ms / first_ms >= 0.5 && column.advance_ms / first_ms <= 2;
    if (names.empty()) first_ms = column.advance_ms;
    if (!keeps_pace) names.push_back(column.name);
  }
  return names;
}

void take_time(Reading& reading, std::string_view name) {
  const auto found = std::ranges::find(reading.possible_times, name, &WrittenTime::name);
  if (found != reading.possible_times.end()) reading.written = *found;
}

Error several_times_error(std::string_view one, std::string_view other) {
  return {ErrorCode::kInvalidArgument, fmt::format("the columns '{0}' and '{1}' both have times: set `time: {0}` or `time: {1}`",
                                                   printable(one, 40), printable(other, 40))};
}

}  // namespace tideline::series
