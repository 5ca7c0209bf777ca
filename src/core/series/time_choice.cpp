#include "core/series/time_choice.h"

#include <algorithm>
#include <charconv>
#include <functional>

#include <fmt/format.h>

#include "core/base/text.h"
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

// In any unit, for comparisons within one column.
std::optional<double> position_of(const WrittenTime& time) {
  if (time.number) return time.number;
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

void TimeChoice::observe(const Reading& reading, std::string_view topic) {
  if (latest_.size() > kLatestTimesMax) latest_.clear();
  for (const WrittenTime& time : reading.possible_times) {
    auto column = std::ranges::find(columns_, time.name, &Column::name);
    const std::optional<double> position = position_of(time);
    if (!position || (column == columns_.end() && columns_.size() == kTimeColumnsMax)) continue;
    if (column == columns_.end()) column = columns_.insert(column, {.name = time.name});
    const WrittenTime& first = reading.possible_times.front();
    column->copies_first = column->copies_first && &time != &first && time.text == first.text;
    const std::hash<std::string_view> hash;
    const auto [latest, is_new] =
        latest_.try_emplace(31 * (31 * hash(topic) + hash(reading.sensor)) + hash(time.name), *position);
    if (is_new) continue;
    ++column->steps;
    if (*position != latest->second) ++(*position > latest->second ? column->rises : column->falls);
    latest->second = *position;
  }
}

std::vector<std::string> TimeChoice::clocks() const {
  std::vector<std::string> names;
  for (const Column& column : columns_) {
    const std::size_t changes = column.rises + column.falls;
    const bool advances = changes > 0 && kReadingsPerTimeMax * changes >= column.steps &&
                          kChangesPerStepBack * std::min(column.rises, column.falls) <= changes;
    if (!column.copies_first && advances) names.push_back(column.name);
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
