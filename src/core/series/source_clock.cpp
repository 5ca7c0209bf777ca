#include "core/series/source_clock.h"

#include <algorithm>
#include <cmath>
#include <ctime>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"
#include "core/series/time_survey.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

// A sensor whose times are this close to their arrival is live, and has its clock set.
constexpr double kPromptMs = 15 * 60'000;
// A shorter step back in the repeated hour is a reading out of order.
constexpr double kSetBackMsMin = 10 * 60'000;
// Of the steps of a sensor that reports at even intervals.
constexpr double kJitterMs = 60'000;
// All zones differ by multiples of it.
constexpr double kZoneStepMs = 15 * 60'000;
// A text with the newest reading first is parsed once for each part of this size.
constexpr std::size_t kReversedBytesMax = 128 << 20;

std::size_t bytes_of(const Reading& reading) {
  std::size_t bytes = sizeof(Reading) + reading.values.size() * sizeof(double) + reading.sensor.size() + reading.why.size();
  for (const std::string& label : reading.labels) bytes += sizeof(std::string) + label.size();
  bytes += reading.possible_times.size() * (sizeof(WrittenTime) + kTimeBytesMax);
  if (reading.unused)
    for (const UnusedCell& cell : *reading.unused) bytes += sizeof cell + cell.name.size() + cell.text.size();
  return bytes + (reading.written ? reading.written->text.size() : 0);
}

// Gives the readings last to first; those that share a time keep their order. `part_starts`: from 0.
Status walk_backwards(const SourceClock::Walk& walk, const std::vector<std::size_t>& part_starts, std::size_t count,
                      const TakeReading& take) {
  for (std::size_t part = part_starts.size(), end = count; part-- > 0; end = part_starts[part]) {
    const std::size_t begin = part_starts[part];
    std::vector<Reading> readings;
    readings.reserve(end - begin);
    std::size_t index = 0;
    TIDELINE_CHECK_OK(walk([&](const Reading& reading) {
      if (index >= begin) readings.push_back(reading);
      return ++index < end;
    }));
    for (std::size_t batch = readings.size(), batch_end = batch; batch-- > 0;) {
      if (batch > 0 && readings[batch].shares_time) continue;
      for (std::size_t i = batch; i < batch_end; ++i)
        if (!take(readings[i])) return {};
      batch_end = batch;
    }
  }
  return {};
}

}  // namespace

// What is known of the times of one sensor.
struct SensorClock {
  DateOrders orders;  // those of the entry without a sensor's name hold for all sensors of a topic or text
  NumberClock numbers;
  std::optional<TimeCell> cell;
  std::optional<double> ms;  // of the latest cell, and the step to it
  double step_ms = 0;
  bool is_prompt = true;
  bool repeats_times = false;

  ReadingTime advance(double to_ms, bool is_date) {
    repeats_times = repeats_times || ms == to_ms;
    if (ms && to_ms > *ms) step_ms = to_ms - *ms;
    ms = to_ms;
    return {to_ms, is_date};
  }

  // Times of day go round the clock, but for a reading that is a little late.
  double after_time_of_day(const TimeCell& before, const TimeCell& now) const {
    const double late_max = now.period_ms / 24;
    double step = *now.ms[0] - *before.ms[0];
    step -= now.period_ms * std::floor((step + late_max) / now.period_ms);
    const bool ends_summer_time = now.period_ms == kDayMs && step < 0 && std::abs(step + kHourMs - step_ms) <= step_ms / 10;
    return *ms + step + (ends_summer_time ? kHourMs : 0);
  }

  // In the repeated hour: by the arrival, or by the step from the previous reading.
  RepeatedHour pass_of(const Moments& moments, std::optional<double> wall_ms) const {
    if (wall_ms && is_prompt && std::abs(moments.first_ms - *wall_ms) <= kPromptMs) return RepeatedHour::kFirst;
    if (wall_ms && is_prompt && std::abs(moments.second_ms - *wall_ms) <= kPromptMs) return RepeatedHour::kSecond;
    if (!ms) return RepeatedHour::kUnknown;
    const double shift_ms = moments.second_ms - moments.first_ms, back_ms = *ms - moments.first_ms;
    const auto is_even = [&](double to_ms) { return step_ms > 0 && std::abs(to_ms - *ms - step_ms) <= kJitterMs; };
    if (is_even(moments.second_ms) || back_ms >= kSetBackMsMin || (back_ms >= 0 && back_ms + step_ms >= shift_ms / 2))
      return RepeatedHour::kSecond;
    // Rows that were sorted by local time alternate between the passes.
    if (back_ms == 0 && !repeats_times) return RepeatedHour::kUnknown;
    return is_even(moments.first_ms) || -back_ms <= shift_ms ? RepeatedHour::kFirst : RepeatedHour::kUnknown;
  }
};

struct SourceClock::State {
  ReadingFormat format;
  TimeZones zones{format.time_zone};
  TimeChoice choice = {};
  std::unordered_map<std::size_t, SensorClock> sensors = {};  // by the hash of their names
  // The numbers of a source decide together whether they are dates, since a counter spells one now and then.
  std::size_t numbers = 0;
  std::array<std::size_t, kDigitForms> spelt_dates = {};
  std::string remarked_zone = {};  // in a row of the present text that is no reading, such as a footer
  // By the name of another time: by how many steps of zones the latest readings have all differed from it, and since when.
  std::map<std::string, std::pair<double, double>> shifts = {};

  SensorClock& sensor_of(const ReadingArrival& arrival, std::string_view sensor) {
    const std::hash<std::string_view> hash;
    return sensors[31 * hash(arrival.sensor) + hash(sensor)];
  }

  // Only a file is evidence enough for the rarer forms.
  void count_number(const WrittenTime& time, bool is_file) {
    if (!time.number || time.unit_ms > 0 || format.clock != ClockKind::kUnknown || format.time_unit_ms > 0) return;
    ++numbers;
    for (std::size_t form = 0; form < (is_file ? kDigitForms : 1); ++form)
      spelt_dates[form] += date_of_digits(time.text, form) ? 1U : 0U;
  }

  std::optional<std::size_t> digit_form() const {
    const auto* most = std::ranges::max_element(spelt_dates);
    // A counter spells YYMMDD for at most a month.
    const std::size_t least = most == &spelt_dates.back() ? 32 : 1;
    return *most >= least && 11 * *most >= 10 * numbers ? std::optional<std::size_t>(most - spelt_dates.begin()) : std::nullopt;
  }

  std::optional<TimeCell> cell_of(const WrittenTime& time) const {
    if (!time.number) return parse_time_cell(time.text, format.dates, format.time_format);
    const std::optional<std::size_t> form = digit_form();
    return form ? parse_time_cell(date_of_digits(time.text, *form).value_or(""), format.dates) : std::nullopt;
  }

  // Of a time that states its zone, or counts from 1970.
  std::optional<double> moment_of(const WrittenTime& time) {
    if (time.number) return unix_ms_of(time.text);
    const std::optional<TimeCell> cell = cell_of(time);
    if (!cell || cell->kind == TimeCell::Kind::kTimeOfDay || !cell->has_time_of_day) return std::nullopt;
    if (cell->kind == TimeCell::Kind::kLocal && cell->zone.empty() && time.zone.empty()) return std::nullopt;
    const Result<double> ms = sensor_of({}, {}).orders.choose(*cell, {});
    const auto moments = ms ? zones.moments_of(*cell, *ms, time.zone) : ms.error();
    return moments && *moments ? std::optional((*moments)->first_ms) : std::nullopt;
  }

  // Local time is only an assumption, so all that is not read must allow it.
  Status check_local_time(const TimeCell& cell, const Reading& reading, double utc_ms) {
    if (cell.kind != TimeCell::Kind::kLocal || !cell.zone.empty() || !reading.written->zone.empty() || !format.time_zone.empty())
      return {};
    TIDELINE_CHECK_OK(zones.check_local(kTitleZone, remarked_zone, utc_ms));
    if (reading.unused)
      for (const UnusedCell& other : *reading.unused) TIDELINE_CHECK_OK(zones.check_local(other.name, other.text, utc_ms));
    for (const WrittenTime& other : reading.possible_times) {
      const std::optional<double> other_ms = other.name == reading.written->name ? std::nullopt : moment_of(other);
      const double quarters = std::round((other_ms.value_or(utc_ms) - utc_ms) / kZoneStepMs);
      const bool is_shift = quarters != 0 && std::abs(quarters) * kZoneStepMs <= kDayMs &&
                            std::abs(other_ms.value_or(0) - utc_ms - quarters * kZoneStepMs) < kJitterMs;
      if (shifts.size() > 2 * kPossibleTimesMax) shifts.clear();
      auto& [steps, since_ms] = shifts[other.name];
      // The time of a start or an upload is so far away only for a moment.
      if (std::exchange(steps, is_shift ? quarters : 0) != quarters) since_ms = utc_ms;
      if (is_shift && std::abs(utc_ms - since_ms) >= 2 * kJitterMs)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("the times seem to be in another zone than this machine's, because '{0}' differs from them by "
                                 "{1:g} h: set `time: {0}`, or `time_zone` to a name such as Europe/Prague or local",
                                 printable(other.name), std::abs(quarters) * kZoneStepMs / kHourMs)};
    }
    return {};
  }

  // Whether the cell has one meaning, whatever the other readings are.
  bool is_clear(const TimeCell& cell, const Reading& reading, const DateOrders& orders) {
    if (cell.kind == TimeCell::Kind::kTimeOfDay) return true;
    const Result<double> ms = orders.choose(cell, {});
    if (!ms) return false;
    const auto moments = zones.moments_of(cell, *ms, reading.written->zone);
    return moments && *moments && !(*moments)->is_repeated() && check_local_time(cell, reading, (*moments)->first_ms);
  }

  // `survey`: of the reading's text, or null.
  Status resolve(Reading& reading, const ReadingArrival& arrival, const TimeSurvey* survey) {
    // A retained message is of any age, and is not used.
    if (!reading.written || arrival.is_retained) return {};
    // The next readings decide again.
    if (sensors.size() > 2 * kClockSensorsMax) sensors.clear();
    const WrittenTime& written = *reading.written;
    SensorClock& sensor = sensor_of(arrival, reading.sensor);
    if (const std::optional<TimeCell> cell = cell_of(written)) return resolve_cell(sensor, *cell, reading, arrival, survey);
    if (written.number) {
      const ClockKind kind = survey != nullptr && survey->is_uptime(reading.sensor) ? ClockKind::kUptime : format.clock;
      reading.time = sensor.numbers.read(*written.number, kind, format.time_unit_ms > 0 ? format.time_unit_ms : written.unit_ms,
                                         arrival, survey != nullptr);
    }
    if (!reading.time)
      add_fault(reading, ReadingFault::kMalformed,
                fmt::format("expected a time such as {}, found '{}' (set `time_format`; `time: none` ignores times)",
                            format.time_format.empty() ? "2024-01-31T10:00:00Z or a number" : printable(format.time_format),
                            printable(written.text, 40)));
    return {};
  }

  Status resolve_cell(SensorClock& sensor, const TimeCell& cell, Reading& reading, const ReadingArrival& arrival,
                      const TimeSurvey* survey) {
    const std::string& text = reading.written->text;
    const auto reject = [&](bool refuses_text, const std::string& why) -> Status {
      if (refuses_text) return Error{ErrorCode::kInvalidArgument, why};
      add_fault(reading, ReadingFault::kMalformed, why);
      return {};
    };
    std::optional<TimeCell> previous = std::exchange(sensor.cell, cell);
    if (previous && previous->kind != cell.kind) previous.reset();
    if (cell.kind == TimeCell::Kind::kTimeOfDay) {
      reading.time = sensor.advance(previous ? sensor.after_time_of_day(*previous, cell) : *cell.ms[0], false);
      return {};
    }
    DateOrders& orders = sensor_of(arrival, {}).orders;
    if (survey != nullptr) {
      orders = survey->orders();
    } else if (const Status fits = orders.narrow(cell, previous, arrival.wall_ms, text); !fits) {
      // One of the two dates is wrong, and must not hold up a stream for good.
      orders = DateOrders();
      return reject(false, fits.error().message);
    }
    TIDELINE_TRY(const double ms, orders.choose(cell, text));
    TIDELINE_TRY(const std::optional<Moments> moments, zones.moments_of(cell, ms, reading.written->zone));
    if (!moments) return reject(survey != nullptr, fmt::format("'{}' {}", printable(text), why_no_moment(cell)));
    const bool is_confirmed = arrival.wall_ms && std::abs(moments->first_ms - *arrival.wall_ms) < kZoneStepMs / 2;
    if (!moments->is_repeated() && !is_confirmed) TIDELINE_CHECK_OK(check_local_time(cell, reading, moments->first_ms));
    RepeatedHour pass = RepeatedHour::kFirst;
    if (moments->is_repeated()) pass = sensor.pass_of(*moments, survey == nullptr ? arrival.wall_ms : std::nullopt);
    if (pass == RepeatedHour::kUnknown) pass = format.repeated_hour;
    if (pass == RepeatedHour::kUnknown)
      return reject(
          survey != nullptr && !arrival.at,
          fmt::format("'{}' occurs twice as summer time ends, and earlier readings do not show which is meant: set "
                      "`repeated_hour: first` or `repeated_hour: second`, or `time_zone` for a clock without summer time",
                      printable(text)));
    reading.time = sensor.advance(pass == RepeatedHour::kFirst ? moments->first_ms : moments->second_ms, true);
    reading.time->is_day = !cell.has_time_of_day;
    sensor.is_prompt = arrival.wall_ms && std::abs(reading.time->ms - *arrival.wall_ms) <= kPromptMs;
    return {};
  }
};

SourceClock::SourceClock(const ReadingFormat& format) : state_(std::make_unique<State>(State{.format = format})) {
  // localtime_r() need not read the zone.
  ::tzset();
}

SourceClock::~SourceClock() = default;

Status SourceClock::resolve(Reading& reading, const ReadingArrival& arrival) {
  state_->choice.observe(reading, arrival);
  state_->choice.apply(reading);
  if (reading.written) state_->count_number(*reading.written, false);
  return state_->resolve(reading, arrival, nullptr);
}

Status SourceClock::resolve_all(const Walk& walk, std::string_view name, const ReadingArrival& arrival, const TakeReading& take) {
  State& state = *state_;
  if (state.sensors.size() > 2 * kClockSensorsMax) state.sensors.clear();
  TimeSurvey survey(state.format, arrival, state.sensor_of(arrival, {}).orders);
  state.remarked_zone.clear();
  bool is_clear = true, has_choice = false;
  const TakeReading add_to_survey = [&](const Reading& reading) {
    const std::optional<TimeCell> cell = reading.written ? state.cell_of(*reading.written) : std::nullopt;
    if (reading.written) survey.add(reading, cell);
    if (reading.written && !cell && !reading.written->number && state.remarked_zone.empty())
      state.remarked_zone = zone_in_text(reading.written->text);
    is_clear = is_clear && state.remarked_zone.empty() && (!cell || state.is_clear(*cell, reading, survey.orders()));
    return true;
  };
  Reading current;
  std::size_t count = 0, part_bytes = 0;
  std::vector<std::size_t> part_starts{0};
  // Most texts leave no column to choose and have no digits that spell dates, so this walk serves the survey too.
  TIDELINE_CHECK_OK(walk([&](const Reading& reading) {
    has_choice = has_choice || !reading.possible_times.empty();
    if (!arrival.is_retained) state.choice.observe(reading, arrival);
    if (count == 0) current = reading;
    if (part_bytes > kReversedBytesMax && !reading.shares_time) {
      part_starts.push_back(count);
      part_bytes = 0;
    }
    part_bytes += bytes_of(reading);
    ++count;
    if (!has_choice && reading.written) state.count_number(*reading.written, !arrival.at);
    return has_choice || add_to_survey(reading);
  }));
  const Walk with_choice = [&](const TakeReading& each) {
    return walk([&](Reading reading) {
      state.choice.apply(reading);
      return each(reading);
    });
  };
  const Walk& chosen = has_choice ? with_choice : walk;
  const auto count_number = [&](const Reading& reading) {
    if (reading.written) state.count_number(*reading.written, !arrival.at);
    return true;
  };
  // Most messages are one reading of a stream.
  if (count == 1 && arrival.at) {
    state.choice.apply(current);
    if (has_choice) count_number(current);
    const Status resolved = state.resolve(current, arrival, nullptr);
    if (resolved) (void)take(current);
    return resolved ? resolved : at_line(resolved.error(), name, current.line);
  }
  if (has_choice) TIDELINE_CHECK_OK(chosen(count_number));
  if (has_choice || std::ranges::max(state.spelt_dates) > 0) {
    survey = TimeSurvey(state.format, arrival, state.sensor_of(arrival, {}).orders);
    TIDELINE_CHECK_OK(chosen(add_to_survey));
  }
  const auto give = [&](const TakeReading& to) -> Status {
    state.shifts.clear();
    Status resolved;
    const TakeReading each = [&](const Reading& reading) {
      current = reading;
      resolved = state.resolve(current, arrival, &survey);
      return resolved && to(current);
    };
    TIDELINE_CHECK_OK(survey.is_newest_first() ? walk_backwards(chosen, part_starts, count, each) : chosen(each));
    return resolved ? resolved : at_line(resolved.error(), name, current.line);
  };
  Status checked = survey.check(name);
  if (checked && !is_clear) {
    // A trial finds an error before any reading is given.
    auto known = std::exchange(state.sensors, {});
    checked = give([](const Reading&) { return true; });
    state.sensors = std::move(known);
  }
  // The sender may correct its format.
  if (!checked) state.sensor_of(arrival, {}).orders = DateOrders();
  return checked ? give(take) : checked;
}

}  // namespace tideline::series
