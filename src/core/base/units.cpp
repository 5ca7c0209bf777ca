#include "core/base/units.h"

#include "core/base/energy.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <limits>
#include <optional>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/suggest.h"
#include "core/base/text.h"

namespace tideline {
namespace {

struct Unit {
  std::string_view name;
  double factor;
};

// The number and the unit of "12.5 MB"; the unit may be empty.
Result<std::pair<double, std::string_view>> split_number(std::string_view text, std::string_view what) {
  text = trim_blanks(text);
  double number = 0;
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (status != std::errc() || !std::isfinite(number) || number < 0)
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is not {}: expected a number of 0 or more and a unit{}",
                                                          printable(text), what, instead_of_number(text))};
  return std::pair{number, trim_blanks(text.substr(static_cast<std::size_t>(end - text.data())))};
}

Error no_unit(std::string_view text, std::string_view what, std::string_view units) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is not {}: the unit must be one of {}{}", printable(text), what,
                                                        units, instead_of_number(text))};
}

template <std::size_t N>
Result<double> parse_unit(std::string_view text, std::string_view what, const std::array<Unit, N>& units) {
  TIDELINE_TRY(const auto parts, split_number(text, what));
  for (const Unit& unit : units)
    if (unit.name == parts.second) return parts.first * unit.factor;
  std::string names;
  for (const Unit& unit : units) names += (names.empty() ? "" : ", ") + std::string(unit.name);
  return no_unit(text, what, names);
}

// What stands in front of "bit" or "B". Written out, as in "Mbits", M and m mean the same; alone, "mb" may be meant as either.
std::optional<double> factor_of(std::string_view prefix, bool any_case) {
  constexpr std::array<Unit, 10> kPrefixes{{{"", 1},
                                            {"k", 1e3},
                                            {"K", 1e3},
                                            {"M", 1e6},
                                            {"G", 1e9},
                                            {"T", 1e12},
                                            {"Ki", 1024.0},
                                            {"Mi", 1048576.0},
                                            {"Gi", 1073741824.0},
                                            {"Ti", 1099511627776.0}}};
  for (const Unit& known : kPrefixes)
    if (known.name == prefix || (any_case && lower_case(known.name) == lower_case(prefix))) return known.factor;
  return std::nullopt;
}

bool take_end(std::string_view& text, std::string_view end, bool any_case) {
  if (text.size() < end.size()) return false;
  const std::string_view found = text.substr(text.size() - end.size());
  if (found != end && !(any_case && lower_case(found) == end)) return false;
  text.remove_suffix(end.size());
  return true;
}

// Bytes per second in one of "Mbit/s", "Mbps", "MB/s", "MiB/s", and of iperf's "Mbits/sec" and "MBytes/sec".
std::optional<double> bandwidth_unit(std::string_view unit) {
  const bool is_short = take_end(unit, "ps", false);  // mbps is read as Mbps everywhere
  const bool is_per_second = is_short || take_end(unit, "/sec", true) || take_end(unit, "/s", true);
  if (take_end(unit, "bits", true) || take_end(unit, "bit", true)) {
    const auto factor = factor_of(unit, true);
    return factor ? std::optional(*factor / 8) : std::nullopt;
  }
  if (!is_per_second) return std::nullopt;
  // iperf counts bytes in powers of 1024, and bits in powers of 1000.
  if (take_end(unit, "bytes", true) || take_end(unit, "byte", true))
    return factor_of(unit.empty() ? std::string(unit) : std::string(unit) + "i", true);
  if (take_end(unit, "B", false)) return factor_of(unit, false);
  if (!take_end(unit, "b", false)) return std::nullopt;
  const auto factor = factor_of(unit, is_short);
  return factor ? std::optional(*factor / 8) : std::nullopt;
}

// Bytes in one of "kB", "MB", "MiB", "mb"; of "Mb", which is Mbit elsewhere, nothing.
std::optional<double> size_unit(std::string_view unit) {
  if (unit.empty()) return 1;
  const bool is_small = lower_case(unit) == unit;
  if (!take_end(unit, "B", false) && !(is_small && take_end(unit, "b", false))) return std::nullopt;
  return factor_of(unit, is_small);
}

constexpr std::array<std::pair<std::string_view, double>, 22> kDurationUnits{
    {{"us", 1e-3},   {"\u00b5s", 1e-3}, {"\u03bcs", 1e-3}, {"usec", 1e-3},     {"ms", 1},        {"msec", 1},
     {"s", 1e3},     {"sec", 1e3},      {"secs", 1e3},     {"second", 1e3},    {"seconds", 1e3}, {"min", 60e3},
     {"mins", 60e3}, {"minute", 60e3},  {"minutes", 60e3}, {"h", 3600e3},      {"hour", 3600e3}, {"hours", 3600e3},
     {"d", 86400e3}, {"day", 86400e3},  {"days", 86400e3}, {"milliseconds", 1}}};
constexpr std::array<Unit, 4> kWattUnits{{{"mW", 1e-3}, {"W", 1}, {"kW", 1e3}, {"uW", 1e-6}}};
constexpr std::array<Unit, 6> kJouleUnits{{{"uJ", 1e-6}, {"mJ", 1e-3}, {"J", 1}, {"kJ", 1e3}, {"mWh", 3.6}, {"Wh", 3600}}};

std::string format_scaled(double value, std::array<std::string_view, 4> units) {
  std::size_t i = 0;
  while (i + 1 < units.size() && value >= 999.5) {
    value /= 1000;
    ++i;
  }
  if (value == std::floor(value) && value < 1000) return fmt::format("{:.0f} {}", value, units[i]);
  return fmt::format("{:.3g} {}", value, units[i]);
}

// From a thousandth of the unit up: 0.42 J is 420 mJ.
std::string format_from_milli(double value, std::array<std::string_view, 4> units) {
  return value == 0 ? fmt::format("0 {}", units[1]) : format_scaled(value * 1e3, units);
}

}  // namespace

Result<double> parse_bandwidth_bytes_per_s(std::string_view text) {
  TIDELINE_TRY(const auto parts, split_number(text, "a bandwidth"));
  if (const auto factor = bandwidth_unit(parts.second)) return parts.first * *factor;
  return no_unit(text, "a bandwidth", "bit/s, kbit/s, Mbit/s, Gbit/s, B/s, kB/s, MB/s, GB/s");
}

Result<Millis> parse_duration(std::string_view text) {
  TIDELINE_TRY(const auto parts, split_number(text, "a duration"));
  if (parts.first == 0 && parts.second.empty()) return Millis(0);
  const std::string unit = lower_case(parts.second);
  const auto found =
      std::find_if(kDurationUnits.begin(), kDurationUnits.end(), [&](const auto& known) { return known.first == unit; });
  if (found == kDurationUnits.end()) return no_unit(text, "a duration", "us, ms, s, min, h, d");
  // More than anybody means, and little enough for sums of a few to be counted in nanoseconds.
  constexpr Millis kForever = std::chrono::hours(24 * 365 * 50);
  return std::min(kForever, Millis(parts.first * found->second));
}

Result<Bytes> parse_bytes(std::string_view text) {
  TIDELINE_TRY(const auto parts, split_number(text, "a size in bytes"));
  const auto factor = size_unit(parts.second);
  if (!factor) return no_unit(text, "a size in bytes", "B, kB, MB, GB, TB, KiB, MiB, GiB");
  const double bytes = parts.first * *factor;
  if (bytes > 9e18) return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is too large", text)};
  return static_cast<Bytes>(std::llround(bytes));
}

Result<Bytes> parse_memory(std::string_view text) {
  TIDELINE_TRY(const Bytes bytes, parse_bytes(text));
  if (bytes >= limits::kNodeMemoryBytesMin) return bytes;
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} of memory is too little for any segment (at least {}); write a "
                                                        "unit, as in 512MB",
                                                        format_bytes(bytes), format_bytes(limits::kNodeMemoryBytesMin))};
}

std::string format_bytes(Bytes bytes) { return format_scaled(static_cast<double>(bytes), {"B", "kB", "MB", "GB"}); }

std::string format_bandwidth(double bytes_per_s) {
  return format_scaled(bytes_per_s * 8, {"bit/s", "kbit/s", "Mbit/s", "Gbit/s"});
}

std::string format_millis(Millis time) {
  const double value = time.count();
  if (value >= 99.95 || value == 0) return fmt::format("{:.0f} ms", value);
  if (value >= 9.995) return fmt::format("{:.1f} ms", value);
  if (value >= 0.1) return fmt::format("{:.2f} ms", value);
  return fmt::format("{:.3f} ms", value);
}

std::string format_count(double count) {
  std::string text = format_scaled(count, {"", "k", "M", "G"});
  if (!text.empty() && text.back() == ' ') text.pop_back();
  return text;
}

Result<double> parse_watts(std::string_view text) { return parse_unit(text, "a power", kWattUnits); }
Result<double> parse_joules(std::string_view text) { return parse_unit(text, "an amount of energy", kJouleUnits); }
std::string format_joules(double joules) { return format_from_milli(joules, {"mJ", "J", "kJ", "MJ"}); }
std::string format_watts(double watts) { return format_from_milli(watts, {"mW", "W", "kW", "MW"}); }

}  // namespace tideline
