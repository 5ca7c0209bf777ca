#include "core/series/time_survey.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/number_clock.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

// Timers in milliseconds count in fifties, give or take a little, and loggers in seconds count in minutes.
bool is_timer_step(double step) {
  constexpr double kJitter = 2;
  return step >= 50 - kJitter && std::abs(std::remainder(step, 50)) <= kJitter && std::abs(std::remainder(step, 60)) > kJitter;
}

// The usual periods of a sensor from 1 ms on, in nanoseconds. In milliseconds, none of them is a round number of minutes.
bool is_period_in_ns(double step) {
  const double leading = step / std::pow(10, std::floor(std::log10(1.1 * step)));
  return step >= 0.98e6 && std::ranges::any_of(std::array{1.0, 2.0, 2.5, 4.0, 5.0},
                                               [&](double round) { return std::abs(leading / round - 1) <= 0.02; });
}

}  // namespace

void TimeSurvey::Signs::add(const Reading& reading) {
  if (count++ == 0) *this = {1, printable(reading.written->text, 40), reading.line};
}

void TimeSurvey::count_step(double step, std::optional<double> date_ms, bool may_share, const Reading& reading) {
  ++steps_;
  if (step != 0) ++(step > 0 ? rises_ : falls_);
  has_minutes_ = has_minutes_ || (date_ms && std::fmod(*date_ms, kHourMs) != 0);
  if (date_ms && step == 0 && may_share && reading.written->has_other_columns && reading.fault == ReadingFault::kNone)
    if (!reading.shares_time) shared_days_.add(reading);
}

void TimeSurvey::add(const Reading& reading, const std::optional<TimeCell>& cell) {
  const std::size_t key = std::hash<std::string>()(reading.sensor);
  if (sensors_.size() >= kClockSensorsMax && !sensors_.contains(key)) sensors_.clear();
  Sensor& sensor = sensors_[key];
  if (!cell) return reading.written->number ? add_number(sensor, reading) : void();
  std::optional<TimeCell> previous = std::exchange(sensor.cell, cell);
  if (previous && previous->kind != cell->kind) previous.reset();
  if (cell->kind == TimeCell::Kind::kTimeOfDay) {
    // A long step may have gone either way round the clock.
    const double step = previous ? std::remainder(*cell->ms[0] - *previous->ms[0], cell->period_ms) : 0;
    return count_step(std::abs(step) < cell->period_ms / 4 ? step : 0, std::nullopt, false, reading);
  }
  if (const Status fits = orders_.narrow(*cell, previous, arrival_.wall_ms, reading.written->text); !fits) {
    if (unfit_.count == 0) why_unfit_ = fits.error().message;
    return unfit_.add(reading);
  }
  // Tools that write zones write seconds too.
  if (cell->zone_minutes < 0 && std::ranges::count(reading.written->text, ':') == 2) {
    intervals_.add(reading);
    western_zones_.insert(cell->zone_minutes);
  }
  const std::optional<double> ms = orders_.first_meaning(*cell);
  if (const auto before_ms = previous ? orders_.first_meaning(*previous) : std::nullopt; ms && before_ms)
    count_step(*ms - *before_ms, *ms + 60'000.0 * cell->zone_minutes, !arrival_.at || !cell->has_time_of_day, reading);
}

void TimeSurvey::add_number(Sensor& sensor, const Reading& reading) {
  const double number = *reading.written->number;
  const std::optional<double> before = std::exchange(sensor.number, number);
  if (!before) return;
  const double unit_ms = format_->time_unit_ms > 0 ? format_->time_unit_ms : reading.written->unit_ms;
  const NumberFormat kind = format_of_number(number, format_->clock, unit_ms);
  const double step = std::abs(number - *before), usual = std::exchange(sensor.step, step), ms = number * kind.unit_ms;
  count_step(number - *before, kind.is_date ? std::optional(ms) : std::nullopt, !arrival_.at, reading);
  if (!kind.is_date && reading.written->has_other_columns) undated_.add(reading);
  if (format_->clock != ClockKind::kUnknown) return;
  // As a number, the step from 1059 to 1100 is 40 longer than the one before, and 2300 is followed by 0.
  fits_clock_digits_ = fits_clock_digits_ && unit_ms == 0 && number >= 0 && number <= 240'000 && std::fmod(number, 100) < 60;
  if (usual > 0 && step != usual && (step == usual + 40 || step + usual == 2400 || step + usual == 240'000))
    clock_carries_.add(reading);
  if (!is_continuous(*before, number)) return;
  if (kind.is_date != format_of_number(*before, ClockKind::kUnknown, unit_ms).is_date && uptimes_.size() < kClockSensorsMax)
    uptimes_.insert(std::hash<std::string>()(reading.sensor));
  // Microseconds between 2001 and today are dates, because such periods are round numbers of seconds too.
  constexpr double kYear2001Ms = 1e12;
  const bool is_seconds = kind.unit_ms == 1e3;
  const bool is_doubtful = is_seconds ? is_unlikely_date(ms) : kind.unit_ms == 1 || (kind.unit_ms == 1e-3 && ms < kYear2001Ms);
  if (unit_ms > 0 || !kind.is_date || step == 0 || !is_doubtful) return;
  unlikely_.add(reading);
  may_be_ms_ = is_seconds;
  if (is_seconds ? is_timer_step(step) : is_period_in_ns(step)) timer_steps_.add(reading);
}

Status TimeSurvey::check(std::string_view name) const {
  constexpr std::size_t kSignsMin = 4;
  const auto refuse = [&](const Signs& signs, std::string_view before, std::string_view after) {
    return at_line({ErrorCode::kInvalidArgument, fmt::format("{}'{}'{}", before, signs.text, after)}, name, signs.line);
  };
  const auto is_usual = [&](std::size_t count, std::size_t one_in) { return count >= kSignsMin && one_in * count >= steps_; };
  if (unfit_.count > 0) return at_line({ErrorCode::kInvalidArgument, why_unfit_}, name, unfit_.line);
  if (western_zones_.size() >= kSignsMin)
    return refuse(intervals_, "",
                  " seems to be an interval, but would be read as a time with a zone: put spaces around the dash");
  if (fits_clock_digits_ && clock_carries_.count > 0 && steps_ >= 2 * kSignsMin)
    return refuse(clock_carries_, "",
                  R"( seems to be a time of day: add its day, as in `time: "{Date} {Time:4}"` (6 with seconds), or set )"
                  "`clock: uptime`");
  if (format_->time.empty() && !has_minutes_ && is_usual(shared_days_.count, 3))
    return refuse(shared_days_, "several readings have only the day or hour ",
                  fmt::format(": {}, set `sensor` if they are of several sensors, or give `time` the day's name to accept that",
                              kJoinTimeAdvice));
  if (format_->time.empty() && is_usual(std::min(rises_, falls_), 5) && is_usual(undated_.count, 2))
    return refuse(
        undated_, "times such as ",
        " go up and down, as durations do: name the time with `time`, or set `time: none`, or `sensor` for several sensors");
  if (arrival_.at || !uptimes_.empty() || unlikely_.count < 2 || 5 * timer_steps_.count <= 4 * unlikely_.count) return {};
  return refuse(unlikely_, "",
                fmt::format(" may be a Unix time or an uptime in {}: set `clock: unix`, or `clock: uptime` with `time_unit: {}`",
                            may_be_ms_ ? "milliseconds" : "nanoseconds", may_be_ms_ ? "ms" : "ns"));
}

}  // namespace tideline::series
