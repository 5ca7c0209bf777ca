// The text of one cell or value as a time, with every meaning that it can have. Not thread-safe.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

inline constexpr double kHourMs = 3'600'000;
inline constexpr double kDayMs = 24 * kHourMs;
// Longer text is neither a time nor its name.
inline constexpr std::size_t kTimeBytesMax = 80;

// Whether a column or key of that name is taken for the time without being named: "time", "Timestamp (ms)", "last_seen".
bool is_time_name(std::string_view name);
// The unit that a name such as "time_ms" or "Uptime (s)" states, or 0.
double unit_ms_of_name(std::string_view name);
// Whether it is a date or a time of day, in any order of day, month and year.
bool is_time_cell(std::string_view cell);
// "UTC" or "+05:30", in minutes east of UTC.
std::optional<int> parse_zone(std::string_view text);
// The zone that a name such as "time_utc" or "Date Time, GMT-05:00" states; kUnclearZone for one such as "GMT/BST".
inline constexpr int kUnclearZone = 24 * 60;
std::optional<int> zone_of_name(std::string_view name);

struct TimeCell {
  enum class Kind : std::uint8_t { kTimeOfDay, kLocal, kUtc };
  Kind kind = Kind::kLocal;
  // With the day, the month and the year first; the same where the spelling decides. Of kLocal: as if it were UTC.
  std::array<std::optional<double>, 3> ms = {};
  bool is_usually_day_first = false;  // "13.02.24", "13-Feb-24"
  bool has_time_of_day = false;
  int zone_minutes = 0;       // of kUtc, as written
  double period_ms = kDayMs;  // of kTimeOfDay: an hour for minutes and seconds
};
// Nothing for other text, and for a date that does not exist in the stated order.
std::optional<TimeCell> parse_time_cell(std::string_view cell, DateOrder stated);

// The orders of day, month and year that the dates of one source allow.
class DateOrders {
 public:
  // Narrows them by the cell, by the step from the same sensor's previous one, and by the date of its arrival. False: none fits
  // both this cell and the earlier ones; nothing is changed then.
  bool narrow(const TimeCell& cell, const std::optional<TimeCell>& previous, std::optional<double> wall_ms);
  // Nothing: the cell is ambiguous.
  std::optional<double> choose(const TimeCell& cell) const;
  // For a cell that choose() or narrow() has refused. `text`: as it was written.
  std::string why_ambiguous(const TimeCell& cell, std::string_view text) const;
  std::string why_unfit(std::string_view text) const;
  bool operator==(const DateOrders&) const = default;

 private:
  std::bitset<3> possible_ = 0b111;
};

// The moments that a date stands for. They differ in the hour that the end of summer time repeats.
struct Moments {
  double first_ms = 0;
  double second_ms = 0;
  bool is_repeated() const { return first_ms != second_ms; }
};
// `ms`: one of the cell's. Nothing: the start of summer time has skipped it.
std::optional<Moments> moments_of(const TimeCell& cell, double ms, std::optional<int> zone_minutes);
// ReadingFormat::zone_minutes of `time_zone: local`, which overrides a name.
inline constexpr int kLocalZone = -24 * 60;
// For moments_of(): the setting, or else the zone of the time's name. kInvalidArgument if that is unclear.
Result<std::optional<int>> zone_of(const TimeCell& cell, const WrittenTime& written, const ReadingFormat& format);
std::string why_interval(std::string_view text);
std::string why_skipped(std::string_view text);
std::string why_repeated(std::string_view text);

}  // namespace tideline::series
