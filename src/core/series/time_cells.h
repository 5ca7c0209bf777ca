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
// One or more digits, and nothing else.
bool is_whole_number(std::string_view text);
// "UTC" or "+05:30", in minutes east of UTC.
std::optional<int> offset_minutes(std::string_view text);
inline bool is_offset(int minutes) { return minutes >= -14 * 60 && minutes <= 14 * 60; }
// Whether it is spelt like "CET" or "Europe/Prague".
bool is_zone_name(std::string_view text);
// Whether it can be a file of the zone database, and no other.
bool is_zone_path(std::string_view text);

struct TimeCell {
  enum class Kind : std::uint8_t { kTimeOfDay, kLocal, kUtc };
  Kind kind = Kind::kLocal;
  // With the day, the month and the year first; the same where the spelling decides. Of kLocal: as if it were UTC.
  std::array<std::optional<double>, 3> ms = {};
  bool is_usually_day_first = false;  // "13.02.24", "13-Feb-24"
  bool has_time_of_day = false;
  int zone_minutes = 0;       // of kUtc, as written
  std::string zone = {};      // of kLocal: a name or an abbreviation
  double period_ms = kDayMs;  // of kTimeOfDay: an hour for minutes and seconds
};
// By `pattern`, a valid `time_format`, or else by the usual ones. Nothing for other text, or a date that `stated` rules out.
std::optional<TimeCell> parse_time_cell(std::string_view cell, DateOrder stated = {}, const std::string& pattern = {});
inline bool is_time_cell(std::string_view cell) { return parse_time_cell(cell).has_value(); }
// Whether the pattern reads a whole date, a time of day or both, and ignores nothing.
bool is_time_format(const std::string& pattern);

// A number that spells a date, with separators. The forms are YYYYMMDD, DDMMYYYY and YYMMDDhhmm, perhaps with further parts,
// and YYMMDD.
inline constexpr std::size_t kDigitForms = 4;
std::optional<std::string> date_of_digits(std::string_view text, std::size_t form = 0);

// The orders of day, month and year that the dates of one source allow.
class DateOrders {
 public:
  // Narrows them by the cell, by the step from the same sensor's previous one, and by the date of its arrival. An error if none
  // fits both this cell and the earlier ones; nothing is changed then. `text`: as it was written.
  Status narrow(const TimeCell& cell, const std::optional<TimeCell>& previous, std::optional<double> wall_ms,
                std::string_view text);
  std::optional<double> first_meaning(const TimeCell& cell) const;
  // An error if the cell is ambiguous.
  Result<double> choose(const TimeCell& cell, std::string_view text) const;

 private:
  std::bitset<3> possible_ = 0b111;
};

}  // namespace tideline::series
