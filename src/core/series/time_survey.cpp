#include "core/series/time_survey.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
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

TimeSurvey::TimeSurvey(const ReadingFormat& format, const ReadingArrival& arrival, DateOrders orders)
    : format_(&format), is_live_(arrival.at.has_value()), wall_ms_(arrival.wall_ms), orders_(orders) {}

void TimeSurvey::refuse(std::string why, std::size_t line) {
  if (!refusal_) refusal_ = Place{std::move(why), line};
}

void TimeSurvey::Signs::add(const Reading& reading) {
  if (count++ == 0) first = {printable(reading.written->text, 40), reading.line};
}

void TimeSurvey::check_choice() {
  constexpr std::size_t kSignsMin = 4;
  const auto is_usual = [&](const Signs& signs, std::size_t one_in) {
    return signs.count >= kSignsMin && one_in * signs.count >= steps_;
  };
  // Tools that write zones write seconds too, and several of their sources may take turns.
  if (is_usual(zone_changes_, 2) && (zones_.size() > 3 || std::ranges::count(zone_changes_.first.text, ':') == 2))
    refuse(why_interval(zone_changes_.first.text), zone_changes_.first.line);
  if (fits_clock_digits_ && clock_carries_.count > 0 && steps_ >= 2 * kSignsMin && format_->clock == ClockKind::kUnknown &&
      format_->time_unit_ms == 0)
    refuse(fmt::format(R"('{}' seems to be a time of day: add its day, as in `time: "{{Date}} {{Time:4}}"` )"
                       "(6 with seconds), or set `clock: uptime`",
                       clock_carries_.first.text),
           clock_carries_.first.line);
  if (!format_->time.empty()) return;
  if (!has_minutes_ && is_usual(shared_days_, 3))
    refuse(fmt::format(
               "several readings have only the day or hour '{}': {}, set `sensor` if they are of several sensors, or give `time` "
               "the day's name to accept that",
               shared_days_.first.text, kJoinTimeAdvice),
           shared_days_.first.line);
  if (std::min(rises_, falls_) >= kSignsMin && 5 * std::min(rises_, falls_) >= steps_ && is_usual(undated_, 2))
    refuse(fmt::format("times such as '{}' go up and down, as durations do: name the time with `time`, or set `time: none`, or "
                       "`sensor` for several sensors",
                       undated_.first.text),
           undated_.first.line);
}

void TimeSurvey::note_coarse_time(double ms, bool is_shared, const Reading& reading) {
  has_minutes_ = has_minutes_ || std::fmod(ms, kHourMs) != 0;
  if (is_shared && reading.written->has_other_columns && reading.fault == ReadingFault::kNone && !reading.shares_time)
    shared_days_.add(reading);
}

void TimeSurvey::count_step(double step) {
  ++steps_;
  if (step != 0) ++(step > 0 ? rises_ : falls_);
}

void TimeSurvey::add(const Reading& reading) {
  ++count_;
  if (!reading.written) return;
  const std::size_t key = std::hash<std::string>()(reading.sensor);
  Sensor unfollowed;
  Sensor& sensor = sensors_.size() < kClockSensorsMax || sensors_.contains(key) ? sensors_[key] : unfollowed;
  if (reading.written->number)
    add_number(sensor, reading);
  else if (const auto cell = parse_time_cell(reading.written->text, format_->dates))
    add_cell(sensor, *cell, reading);
}

void TimeSurvey::add_number(Sensor& sensor, const Reading& reading) {
  const double number = *reading.written->number;
  const std::optional<double> before = std::exchange(sensor.number, number);
  if (!before) return;
  count_step(number - *before);
  // As a number, the step from 1059 to 1100 is 40 longer than the one before, and 2300 is followed by 0.
  fits_clock_digits_ = fits_clock_digits_ && number >= 0 && number <= 240'000 && std::fmod(number, 100) < 60;
  const double length = std::abs(number - *before);
  const double usual = std::exchange(sensor.step, length);
  const bool is_carry =
      usual > 0 && (length == usual + 40 || length + usual == 2400 || length + usual == 240'000) && length != usual;
  if (fits_clock_digits_ && is_carry && reading.written->unit_ms == 0) clock_carries_.add(reading);
  if (const NumberFormat kind = format_of_number(number, format_->clock, 0); kind.is_date)
    note_coarse_time(number * kind.unit_ms, length == 0 && !is_live_, reading);
  else if (reading.written->has_other_columns)
    undated_.add(reading);
  if (format_->clock != ClockKind::kUnknown || !is_continuous(*before, number)) return;
  const double unit_ms = format_->time_unit_ms > 0 ? format_->time_unit_ms : reading.written->unit_ms;
  const NumberFormat suggested = format_of_number(number, ClockKind::kUnknown, unit_ms);
  sensor.is_uptime = sensor.is_uptime || suggested.is_date != format_of_number(*before, ClockKind::kUnknown, unit_ms).is_date;
  if (unit_ms > 0 || !suggested.is_date || number == *before) return;
  const double step = std::abs(number - *before), ms = number * suggested.unit_ms;
  // Microseconds between 2001 and today are dates, because such periods are round numbers of seconds too.
  constexpr double kYear2001Ms = 1e12;
  const bool is_seconds = suggested.unit_ms == 1e3;
  const bool is_doubtful =
      is_seconds ? is_unlikely_date(ms) : suggested.unit_ms == 1 || (suggested.unit_ms == 1e-3 && ms < kYear2001Ms);
  if (!is_doubtful) return;
  if (unlikely_steps_++ == 0) {
    first_unlikely_ = {reading.written->text, reading.line};
    uptime_unit_ = is_seconds ? "ms" : "ns";
  }
  timer_steps_ += (is_seconds ? is_timer_step(step) : is_period_in_ns(step)) ? 1U : 0U;
}

void TimeSurvey::add_cell(Sensor& sensor, const TimeCell& cell, const Reading& reading) {
  const std::string& text = reading.written->text;
  std::optional<TimeCell> previous = std::exchange(sensor.cell, cell);
  if (previous && previous->kind != cell.kind) previous.reset();
  if (cell.kind == TimeCell::Kind::kTimeOfDay) {
    // A long step may have gone either way round the clock.
    const double step = previous ? std::remainder(*cell.ms[0] - *previous->ms[0], cell.period_ms) : 0;
    return count_step(std::abs(step) < cell.period_ms / 4 ? step : 0);
  }
  if (!orders_.narrow(cell, previous, wall_ms_)) return refuse(orders_.why_unfit(text), reading.line);
  for (std::size_t other = 0; other < ambiguous_.size(); ++other) {
    const auto &one = cell.ms[(other + 1) % 3], &two = cell.ms[(other + 2) % 3];
    if (!ambiguous_[other] && one && two && one != two) ambiguous_[other] = {cell, {text, reading.line}};
  }
  const std::optional<double> ms = orders_.choose(cell);
  if (!ms) return;
  const auto zone = zone_of(cell, *reading.written, *format_);
  if (!zone) return refuse(zone.error().message, reading.line);
  const std::optional<Moments> moments = moments_of(cell, *ms, *zone);
  if (!moments) return refuse(why_skipped(text), reading.line);
  const std::optional<double> before_ms = std::exchange(sensor.ms, moments->first_ms);
  // A run cannot span the hours of two years.
  const bool is_same_hour = sensor.run && moments->is_repeated() && std::abs(moments->first_ms - *before_ms) < kDayMs;
  if (sensor.run && !is_same_hour) runs_[*std::exchange(sensor.run, std::nullopt)].after_ms = moments->first_ms;
  if (before_ms) count_step(moments->first_ms - *before_ms);
  note_coarse_time(*ms + 60'000.0 * cell.zone_minutes, before_ms == moments->first_ms && (!is_live_ || !cell.has_time_of_day),
                   reading);
  if (previous && previous->zone_minutes != cell.zone_minutes && cell.zone_minutes <= 0 && previous->zone_minutes <= 0) {
    zone_changes_.add(reading);
    zones_.insert(cell.zone_minutes);
  }
  if (!moments->is_repeated()) return;
  if (!is_same_hour) {
    sensor.run = runs_.size();
    runs_.push_back({.first = {text, reading.line}, .before_ms = before_ms});
  }
  runs_[*sensor.run].readings.emplace_back(count_ - 1, *moments);
}

bool TimeSurvey::needs_repeat() const {
  const auto is_settled = [&](const auto& entry) { return !entry || orders_.choose(entry->first); };
  return std::ranges::any_of(ambiguous_, [](const auto& entry) { return entry.has_value(); }) &&
         std::ranges::all_of(ambiguous_, is_settled);
}

std::optional<std::size_t> TimeSurvey::first_pass_of(const RepeatedRun& run) {
  const auto& readings = run.readings;
  // The clock was set back at the longest step back; shorter ones are readings out of order.
  std::size_t longest = 0;
  double longest_ms = 0;
  for (std::size_t i = 1; i < readings.size(); ++i) {
    const double back_ms = readings[i - 1].second.first_ms - readings[i].second.first_ms;
    if (back_ms <= longest_ms) continue;
    longest = i;
    longest_ms = back_ms;
  }
  if (longest > 0) return longest;
  const Moments &first = readings.front().second, &last = readings.back().second;
  const double shift_ms = first.second_ms - first.first_ms;
  const auto within = [](double from_ms, double to_ms, double limit_ms) {
    return to_ms >= from_ms && to_ms - from_ms <= limit_ms;
  };
  const auto follows = [&](double limit_ms) { return run.before_ms && within(*run.before_ms, first.first_ms, limit_ms); };
  const auto precedes = [&](double limit_ms) { return run.after_ms && within(last.second_ms, *run.after_ms, limit_ms); };
  // Hourly readings have the same time twice.
  if (readings.size() == 2 && first.first_ms == last.first_ms && !follows(shift_ms / 2) && !precedes(shift_ms / 2)) return 1;
  // Sparse readings need not step back. They are in the passes that space them evenly between their neighbours.
  constexpr std::size_t kSparseMax = 3;
  constexpr double kJitterMs = 60'000;
  for (std::size_t split = 0; run.before_ms && run.after_ms && readings.size() <= kSparseMax && split <= readings.size();
       ++split) {
    const double step_ms = (*run.after_ms - *run.before_ms) / static_cast<double>(readings.size() + 1);
    bool is_even = true;
    for (std::size_t i = 0; i < readings.size(); ++i) {
      const double ms = i < split ? readings[i].second.first_ms : readings[i].second.second_ms;
      is_even = is_even && std::abs(ms - *run.before_ms - step_ms * static_cast<double>(i + 1)) <= kJitterMs;
    }
    if (is_even) return split;
  }
  // Only one pass was recorded: the one that adjoins the other readings.
  if (follows(shift_ms) == precedes(shift_ms)) return std::nullopt;
  return follows(shift_ms) ? readings.size() : 0;
}

Status TimeSurvey::finish(std::string_view name) {
  check_choice();
  for (const auto& entry : ambiguous_)
    if (entry && !orders_.choose(entry->first))
      refuse(orders_.why_ambiguous(entry->first, entry->second.text), entry->second.line);
  for (RepeatedRun& run : runs_) {
    if (is_newest_first()) {
      std::ranges::reverse(run.readings);
      std::swap(run.before_ms, run.after_ms);
    }
    const std::optional<std::size_t> first_pass = first_pass_of(run);
    // Earlier messages of a live source may still decide.
    if (!first_pass && !is_live_ && format_->repeated_hour == RepeatedHour::kUnknown)
      refuse(why_repeated(run.first.text), run.first.line);
    for (std::size_t i = 0; first_pass && i < run.readings.size(); ++i)
      passes_[run.readings[i].first] = i < *first_pass ? RepeatedHour::kFirst : RepeatedHour::kSecond;
  }
  const bool has_uptime = std::ranges::any_of(sensors_, [](const auto& entry) { return entry.second.is_uptime; });
  if (!is_live_ && !has_uptime && unlikely_steps_ >= 2 && 5 * timer_steps_ > 4 * unlikely_steps_)
    refuse(fmt::format("'{}' may be a Unix time or an uptime in {}: set `clock: unix`, or `clock: uptime` with `time_unit: {}`",
                       printable(first_unlikely_.text), uptime_unit_ == "ms" ? "milliseconds" : "nanoseconds", uptime_unit_),
           first_unlikely_.line);
  return refusal_ ? at_line({ErrorCode::kInvalidArgument, refusal_->text}, name, refusal_->line) : Status();
}

bool TimeSurvey::is_uptime(const std::string& sensor) const {
  const auto found = sensors_.find(std::hash<std::string>()(sensor));
  return found != sensors_.end() && found->second.is_uptime;
}

RepeatedHour TimeSurvey::pass_of(std::size_t index) const {
  const auto found = passes_.find(index);
  return found == passes_.end() ? RepeatedHour::kUnknown : found->second;
}

}  // namespace tideline::series
