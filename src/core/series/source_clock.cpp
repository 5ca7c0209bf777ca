#include "core/series/source_clock.h"

#include <algorithm>
#include <cmath>
#include <ctime>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/compact_dates.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"
#include "core/series/time_survey.h"

namespace tideline::series {
namespace {

// A sensor whose times are this close to their arrival is live, and has its clock set.
constexpr double kPromptMs = 15 * 60'000;
// Without later readings to look at, a shorter step back in the repeated hour is a reading out of order.
constexpr double kSetBackMsMin = 10 * 60'000;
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

// Gives the readings last to first, with their positions; those that share a time keep their order. `part_starts`: from 0.
Status walk_backwards(const SourceClock::Walk& walk, const std::vector<std::size_t>& part_starts, std::size_t count,
                      const std::function<bool(const Reading&, std::size_t)>& take) {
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
        if (!take(readings[i], begin + i)) return {};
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

  ReadingTime advance(double to_ms, bool is_date) {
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

  RepeatedHour pass_by_arrival(const Moments& moments, double wall_ms) const {
    if (is_prompt && std::abs(moments.first_ms - wall_ms) <= kPromptMs) return RepeatedHour::kFirst;
    return is_prompt && std::abs(moments.second_ms - wall_ms) <= kPromptMs ? RepeatedHour::kSecond : RepeatedHour::kUnknown;
  }

  RepeatedHour pass_by_order(const Moments& moments) const {
    const double shift_ms = moments.second_ms - moments.first_ms;
    if (!ms || moments.first_ms - *ms > shift_ms) return RepeatedHour::kUnknown;
    const double back_ms = *ms - moments.first_ms;
    return back_ms >= kSetBackMsMin || (back_ms >= 0 && back_ms + step_ms >= shift_ms / 2) ? RepeatedHour::kSecond
                                                                                           : RepeatedHour::kFirst;
  }
};

struct SourceClock::State {
  ReadingFormat format;
  CompactDates compact{format};
  TimeChoice choice = {};
  std::unordered_map<std::size_t, SensorClock> sensors = {};  // by the hash of their names

  SensorClock& sensor_of(const ReadingArrival& arrival, std::string_view sensor) {
    const std::hash<std::string_view> hash;
    return sensors[31 * hash(arrival.sensor) + hash(sensor)];
  }

  // `survey`: of the text in which the reading has that position, or null.
  Status resolve(Reading& reading, const ReadingArrival& arrival, const TimeSurvey* survey, std::size_t index) {
    // A retained message is of any age, and is not used.
    if (!reading.written || arrival.is_retained) return {};
    // The next readings decide again.
    if (sensors.size() > 2 * kClockSensorsMax) sensors.clear();
    const WrittenTime& written = *reading.written;
    SensorClock& sensor = sensor_of(arrival, reading.sensor);
    if (written.number) {
      const ClockKind kind = survey != nullptr && survey->is_uptime(reading.sensor) ? ClockKind::kUptime : format.clock;
      reading.time = sensor.numbers.read(*written.number, kind, format.time_unit_ms > 0 ? format.time_unit_ms : written.unit_ms,
                                         arrival, survey != nullptr);
    } else if (const std::optional<TimeCell> cell = parse_time_cell(written.text, format.dates)) {
      return resolve_cell(sensor, *cell, reading, arrival, survey, index);
    }
    if (!reading.time)
      add_fault(reading, ReadingFault::kMalformed,
                fmt::format("expected a time such as 2024-01-31T10:00:00Z or a number, found '{}' (`time: none` ignores times)",
                            printable(written.text, 40)));
    return {};
  }

  Status resolve_cell(SensorClock& sensor, const TimeCell& cell, Reading& reading, const ReadingArrival& arrival,
                      const TimeSurvey* survey, std::size_t index) {
    const std::string& text = reading.written->text;
    const auto malformed = [&](const std::string& why) {
      add_fault(reading, ReadingFault::kMalformed, why);
      return Status();
    };
    std::optional<TimeCell> previous = std::exchange(sensor.cell, cell);
    if (previous && previous->kind != cell.kind) previous.reset();
    if (cell.kind == TimeCell::Kind::kTimeOfDay) {
      reading.time = sensor.advance(previous ? sensor.after_time_of_day(*previous, cell) : *cell.ms[0], false);
      return {};
    }
    DateOrders& orders = sensor_of(arrival, {}).orders;
    if (survey != nullptr) orders = survey->orders();
    // One of the two dates is wrong, and must not hold up a stream for good.
    if (survey == nullptr && !orders.narrow(cell, previous, arrival.wall_ms))
      return malformed(std::exchange(orders, DateOrders()).why_unfit(text));
    const std::optional<double> ms = orders.choose(cell);
    if (!ms) return Error{ErrorCode::kInvalidArgument, orders.why_ambiguous(cell, text)};
    TIDELINE_TRY(const std::optional<int> zone, zone_of(cell, *reading.written, format));
    const std::optional<Moments> moments = moments_of(cell, *ms, zone);
    if (!moments) return malformed(why_skipped(text));

    RepeatedHour pass = !moments->is_repeated() ? RepeatedHour::kFirst
                        : survey != nullptr     ? survey->pass_of(index)
                                                : RepeatedHour::kUnknown;
    if (pass == RepeatedHour::kUnknown && survey == nullptr && arrival.wall_ms)
      pass = sensor.pass_by_arrival(*moments, *arrival.wall_ms);
    // The survey of a file has seen all that its order shows.
    if (pass == RepeatedHour::kUnknown && (survey == nullptr || arrival.at)) pass = sensor.pass_by_order(*moments);
    if (pass == RepeatedHour::kUnknown) pass = format.repeated_hour;
    if (pass == RepeatedHour::kUnknown) return malformed(why_repeated(text));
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
  if (!reading.possible_times.empty()) {
    if (const auto time = state_->choice.time()) take_time(reading, *time);
  }
  state_->compact.count(reading, false);
  state_->compact.convert(reading);
  return state_->resolve(reading, arrival, nullptr, 0);
}

Status SourceClock::resolve_all(const Walk& walk, std::string_view name, const ReadingArrival& arrival, const TakeReading& take) {
  // Most texts leave nothing to choose, so the first walk serves the survey too. Otherwise it ends with an error.
  bool is_first = true, has_choice = false;
  const Walk observing = [&](const TakeReading& each) -> Status {
    if (!std::exchange(is_first, false)) return walk(each);
    bool has_possible_times = false;
    TIDELINE_CHECK_OK(walk([&](const Reading& reading) {
      has_possible_times = has_possible_times || !reading.possible_times.empty();
      if (!arrival.is_retained) state_->choice.observe(reading, arrival);
      return has_possible_times || each(reading);
    }));
    has_choice = has_possible_times;
    return has_choice ? Error{ErrorCode::kCancelled, {}} : Status();
  };
  Status resolved = resolve_written(observing, name, arrival, take);
  if (!has_choice) return resolved;
  // A live source cannot be refused as a whole.
  if (const Status checked = state_->choice.check(); !checked && !arrival.at) return at_line(checked.error(), name, 0);
  const std::optional<std::string> time = state_->choice.time();
  const Walk with_time = [&](const TakeReading& each) {
    return walk([&](Reading reading) {
      take_time(reading, *time);
      return each(reading);
    });
  };
  return resolve_written(time ? with_time : walk, name, arrival, take);
}

Status SourceClock::resolve_written(const Walk& walk, std::string_view name, const ReadingArrival& arrival,
                                    const TakeReading& take) {
  if (state_->sensors.size() > 2 * kClockSensorsMax) state_->sensors.clear();
  DateOrders& known = state_->sensor_of(arrival, {}).orders;
  TimeSurvey survey(state_->format, arrival, known);
  Reading current;
  std::size_t count = 0, part_bytes = 0;
  std::vector<std::size_t> part_starts{0};
  TIDELINE_CHECK_OK(walk([&](const Reading& reading) {
    survey.add(reading);
    state_->compact.count(reading, !arrival.at);
    if (count == 0) current = reading;
    if (part_bytes > kReversedBytesMax && !reading.shares_time) {
      part_starts.push_back(count);
      part_bytes = 0;
    }
    part_bytes += bytes_of(reading);
    ++count;
    return true;
  }));
  // Most messages are one reading of a stream.
  if (count == 1 && arrival.at) {
    state_->compact.convert(current);
    if (const Status resolved = state_->resolve(current, arrival, nullptr, 0); !resolved)
      return at_line(resolved.error(), name, current.line);
    (void)take(current);
    return {};
  }
  const Walk with_dates = [&](const TakeReading& each) {
    return walk([&](Reading reading) {
      state_->compact.convert(reading);
      return each(reading);
    });
  };
  const Walk& converted = state_->compact.are_dates() ? with_dates : walk;
  const auto survey_again = [&] {
    survey = TimeSurvey(state_->format, arrival, survey.orders());
    return converted([&](const Reading& reading) {
      survey.add(reading);
      return true;
    });
  };
  if (state_->compact.are_dates()) TIDELINE_CHECK_OK(survey_again());
  if (survey.needs_repeat()) TIDELINE_CHECK_OK(survey_again());
  if (Status finished = survey.finish(name); !finished) {
    // The sender may have corrected its format.
    known = DateOrders();
    return finished;
  }
  Status resolved;
  const auto give = [&](const Reading& reading, std::size_t index) {
    current = reading;
    resolved = state_->resolve(current, arrival, &survey, index);
    return resolved && take(current);
  };
  std::size_t index = 0;
  TIDELINE_CHECK_OK(survey.is_newest_first() ? walk_backwards(converted, part_starts, count, give)
                                             : converted([&](const Reading& reading) { return give(reading, index++); }));
  return resolved ? resolved : at_line(resolved.error(), name, current.line);
}

}  // namespace tideline::series
