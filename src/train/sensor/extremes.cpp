#include "train/sensor/extremes.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <optional>

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/wall_time.h"

namespace tideline::train {
namespace {

// Beyond these shares of the readings, a level is a mode of the machine.
constexpr std::size_t kTailOneIn = 10, kTailOfConstantOneIn = 100;
// In spreads, the distance from the first decile to the last: from the next reading, or else from the decile.
constexpr double kVoidSpreads = 1, kFarSpreads = 4;
constexpr auto kUsualCodes =
    std::to_array<float>({-32768, -9999, -999.9F, -999, -200, -127, -99.9F, -99, 999.9F, 9999, 32767, 65535});
constexpr std::size_t kPeriodsNamed = 3;

// The highest of the extremely low readings. `has_code`: the lowest is a usual code, which may fill any share of a recording.
std::optional<float> low_extremes_end(std::vector<float> values, bool has_code) {
  const float lowest = std::ranges::min(values);
  if (has_code) {
    std::erase(values, lowest);
    values.push_back(lowest);
  }
  const auto low = values.begin() + static_cast<std::ptrdiff_t>(values.size() / kTailOneIn),
             high = values.end() - 1 - (low - values.begin());
  std::nth_element(values.begin(), high, values.end());
  std::nth_element(values.begin(), low, high);
  std::sort(values.begin(), low);
  const double spread = double{*high} - *low;
  for (std::size_t count = values.size() / (spread > 0 ? kTailOneIn : kTailOfConstantOneIn); count > 0; --count) {
    const double value = values[count - 1];
    const double void_min = count == 1 && has_code ? spread / 4 : kVoidSpreads * spread;
    if (values[count] - value > void_min || (spread > 0 && *low - value > kFarSpreads * spread)) return values[count - 1];
  }
  return std::nullopt;
}

// REQUIRES: a row.
std::string periods_text(const std::vector<std::size_t>& rows, std::span<const double> times_ms) {
  const auto place = [&](std::size_t row) {
    return std::isnan(times_ms[row]) ? fmt::format("reading {}", row + 1)
                                     : time_text(std::llround(times_ms[row])).substr(0, 19) + "Z";
  };
  std::vector<std::string> named;
  std::size_t periods = 0;
  for (std::size_t first = 0, end = 1; first < rows.size(); ++end) {
    if (end < rows.size() && rows[end] == rows[end - 1] + 1) continue;
    if (++periods <= kPeriodsNamed) named.push_back(place(rows[first]) + (end - first > 1 ? " to " + place(rows[end - 1]) : ""));
    first = end;
  }
  if (periods > kPeriodsNamed) named.push_back(fmt::format("and {} more", periods - kPeriodsNamed));
  return fmt::format("{}", fmt::join(named, ", "));
}

}  // namespace

std::vector<std::string> describe_extremes(const std::string& field, std::span<const float> values,
                                           std::span<const double> times_ms) {
  std::vector<std::string> notes;
  if (values.empty()) return notes;
  for (const float sign : {1.0F, -1.0F}) {
    std::vector<float> turned(values.begin(), values.end());
    for (float& value : turned) value *= sign;
    const float outermost = sign * std::ranges::min(turned);
    const std::optional<float> end = low_extremes_end(std::move(turned), std::ranges::count(kUsualCodes, outermost) > 0);
    if (!end) continue;
    std::vector<std::size_t> rows;
    for (std::size_t row = 0; row < values.size(); ++row)
      if (sign * values[row] <= *end) rows.push_back(row);
    const bool is_one_value = sign * *end == outermost;
    notes.push_back(
        fmt::format("extreme readings widen the normal range of '{}': {} of {}{:g} ({}). If {}, and train again",
                    printable(field), rows.size(),
                    is_one_value ? ""
                    : sign > 0   ? "down to "
                                 : "up to ",
                    outermost, periods_text(rows, times_ms),
                    is_one_value ? "that means no value or a dropout, exclude it with `range` in the input section of model.yaml"
                                 : "they are faults, cut them out"));
  }
  return notes;
}

}  // namespace tideline::train
