// NumberClock: the times of one sensor that writes them as numbers. The first number decides between Unix time and uptime, and
// its unit; only a jump decides again. The arrivals of a live sensor correct that decision once. Not thread-safe.
#pragma once

#include <optional>

#include "core/base/units.h"
#include "core/series/reading.h"

namespace tideline::series {

struct NumberFormat {
  double unit_ms = 1e3;
  bool is_date = false;
  bool operator==(const NumberFormat&) const = default;
};

// What one number suggests: a Unix time if it is a date from 2001 to ten years ahead, otherwise uptime. `unit_ms`: 0 if unknown.
NumberFormat format_of_number(double number, ClockKind stated, double unit_ms);
// Since 1970, if the text is a number that can be a Unix time from 2001 on.
std::optional<double> unix_ms_of(std::string_view text);
// Whether one counter may have shown both, one after the other.
bool is_continuous(double before, double number);
// Whether a working sensor would hardly send that date: an uptime in milliseconds looks like one after 11.6 days.
bool is_unlikely_date(double ms);

class NumberClock {
 public:
  // `is_batch`: other readings have arrived with it. Nothing: the number is too large for a time.
  std::optional<ReadingTime> read(double number, ClockKind stated, double unit_ms, const ReadingArrival& arrival, bool is_batch);

 private:
  // The unit, other than the present one, in which the numbers since the anchor have kept pace with the arrivals.
  std::optional<double> pacing_unit(double number, SteadyTime at, double factor) const;
  void check_pace(double number, SteadyTime at);

  NumberFormat suggested_;  // by the number that decided
  NumberFormat format_;
  double offset_ms_ = 0;  // keeps the time in order when the unit is corrected
  std::optional<double> last_;
  std::optional<SteadyTime> arrived_;
  int checks_left_ = 0;
  bool is_doubtful_ = false;  // an unlikely date that may still turn out to be uptime
  double anchor_ = 0;         // the number at the start of the present check, and its arrival
  SteadyTime anchor_at_;
};

}  // namespace tideline::series
