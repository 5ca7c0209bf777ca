#include "core/series/time_choice.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <functional>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/compact_dates.h"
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
// Counts of changes within this share are equal, so that a few repeated times do not decide.
constexpr double kEqualChangesShare = 0.9;
// The step of a clock that drops the seconds.
constexpr double kCoarseStepMs = 60'000;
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

// A joined time such as "Date + Time" is known by its last part, and less so by its day.
int rank_of_name(std::string_view name) {
  constexpr std::string_view kJoint = " + ";
  const std::size_t last = name.rfind(kJoint);
  if (is_time_name(last == std::string_view::npos ? name : name.substr(last + kJoint.size()))) return 2;
  return is_time_name(name.substr(0, name.find(kJoint))) ? 1 : 0;
}

bool has_date(const WrittenTime& time) {
  if (time.number) return format_of_number(*time.number, ClockKind::kUnknown, time.unit_ms).is_date || is_compact_date(time.text);
  const auto cell = parse_time_cell(time.text, DateOrder::kUnknown);
  return cell && cell->kind != TimeCell::Kind::kTimeOfDay;
}

bool is_full_time(const WrittenTime& time) { return has_date(time) && (time.number || time.text.find(':') != std::string::npos); }

}  // namespace

std::optional<double> position_of(const WrittenTime& time) {
  if (time.number) return *time.number * format_of_number(*time.number, ClockKind::kUnix, time.unit_ms).unit_ms;
  const auto cell = parse_time_cell(time.text, DateOrder::kUnknown);
  if (!cell) return std::nullopt;
  return *std::ranges::find_if(cell->ms, [](const auto& ms) { return ms.has_value(); });
}

std::size_t presumed_time(std::span<const WrittenTime> candidates) {
  const auto rank = [](const WrittenTime& time) {
    return std::pair(rank_of_name(time.name) > 0, is_full_time(time) ? 1 + rank_of_name(time.name) : 0);
  };
  return static_cast<std::size_t>(std::ranges::max_element(candidates, {}, rank) - candidates.begin());
}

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
  is_live_ = arrival.at.has_value();
  presumed_ += reading.written ? 1U : 0U;
  for (const WrittenTime& time : reading.possible_times) {
    auto column = std::ranges::find(columns_, time.name, &Column::name);
    const std::optional<double> position = position_of(time);
    if (!position || (column == columns_.end() && columns_.size() == kTimeColumnsMax)) continue;
    if (column == columns_.end()) {
      column = columns_.insert(column, {.name = time.name, .is_number = time.number.has_value()});
      // An uptime in milliseconds looks like a Unix time of an unlikely year.
      const bool is_likely = !time.number || !is_unlikely_date(*position);
      column->name_rank = is_likely || !has_date(time) ? rank_of_name(time.name) : -1;
      // Meters reach the ten digits of a Unix time in seconds, but hardly the thirteen of one in milliseconds.
      column->is_eligible = !time.number || has_time_name(time.name) || (is_likely && *time.number >= *position);
    }
    ++column->readings;
    // A clock may be set after its first readings.
    column->is_date = column->is_date || has_date(time);
    column->is_full = column->is_full || (is_full_time(time) && time.text.size() > std::string_view("YYYYMMDD").size());
    column->is_prompt = arrival.wall_ms && *position <= *arrival.wall_ms + kNearArrivalMs &&
                        *position >= *arrival.wall_ms - arrival.waited.value_or(Millis(0)).count() - kNearArrivalMs;
    const std::hash<std::string_view> hash;
    const auto [latest, is_new] =
        latest_.try_emplace(31 * (31 * hash(arrival.sensor) + hash(reading.sensor)) + hash(time.name), *position);
    if (is_new) continue;
    ++column->steps;
    column->prompt_steps += column->is_prompt ? 1U : 0U;
    const double step = *position - std::exchange(latest->second, *position);
    if (step == 0) continue;
    ++(step > 0 ? column->rises : column->falls);
    column->distance_ms += std::abs(step);
    column->log_steps += std::log2(std::abs(step));
  }
}

bool TimeChoice::Column::advances() const {
  return kReadingsPerTimeMax * changes() >= steps && kChangesPerStepBack * std::min(rises, falls) <= changes();
}

std::vector<const TimeChoice::Column*> TimeChoice::best() const {
  // A coarse clock stands still while the time of arrival moves on, so a live one is given the time for its first step.
  const bool is_early = is_live_ && std::ranges::all_of(columns_, [](const Column& column) {
                          return !column.is_date || column.distance_ms <= kCoarseStepMs;
                        });
  const auto is_named_clock = [&](const Column& column) {
    if (!column.is_full || column.name_rank <= 0) return false;
    if (column.changes() == 0) return is_early;
    return column.advances() || column.log_steps / static_cast<double>(column.changes()) <= std::log2(2 * kCoarseStepMs);
  };
  std::vector<const Column*> best;
  for (const Column& column : columns_) {
    const bool may_be_time = column.is_eligible || column.is_prompt || 2 * column.prompt_steps > column.steps;
    // A date that most readings lack is that of something else.
    const bool is_usual = 2 * column.readings >= presumed_;
    if (may_be_time && is_usual && (is_named_clock(column) || (column.changes() > 0 && (presumed_ > 0 || column.advances()))))
      best.push_back(&column);
  }
  if (best.empty()) return best;
  const auto keep_highest = [&](const auto& rank, double share) {
    const auto value = [&](const Column* column) { return static_cast<double>(std::invoke(rank, *column)); };
    const double highest = value(std::ranges::max(best, {}, value));
    std::erase_if(best, [&](const Column* column) { return value(column) < share * highest; });
  };
  keep_highest(is_named_clock, 1);
  keep_highest(&Column::advances, 1);
  keep_highest(&Column::is_date, 1);
  keep_highest(&Column::changes, kEqualChangesShare);
  keep_highest(&Column::name_rank, 1);
  keep_highest([](const Column& column) { return !column.is_number; }, 1);
  return best;
}

std::optional<std::string> TimeChoice::time() const {
  const std::vector<const Column*> columns = best();
  return columns.empty() ? std::nullopt : std::optional(columns.front()->name);
}

Status TimeChoice::check() const {
  // The geometric mean ignores a few pauses.
  const auto pace = [](const Column* column) { return std::exp2(column->log_steps / static_cast<double>(column->changes())); };
  const std::vector<const Column*> columns = best();
  for (const Column* other : columns)
    if (other->is_date && other->name_rank <= 0 && pace(other) > 2 * pace(columns.front()))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the columns '{0}' and '{1}' both have times: set `time: {0}` or `time: {1}`",
                               printable(columns.front()->name, 40), printable(other->name, 40))};
  return {};
}

void take_time(Reading& reading, std::string_view name) {
  const auto found = std::ranges::find(reading.possible_times, name, &WrittenTime::name);
  if (found == reading.possible_times.end() || (reading.written && reading.written->name == name)) return;
  if (reading.written && reading.unused) reading.unused->push_back({reading.written->name, reading.written->text});
  reading.written = *found;
}

}  // namespace tideline::series
