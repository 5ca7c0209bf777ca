#include "runtime/readings/stored_windows.h"

#include <algorithm>

namespace tideline {
namespace {

using Sensor = series::SensorWindows::Sensor;

template <typename Value>
std::optional<Value> value_if(bool is_set, Value value) {
  return is_set ? std::optional(value) : std::nullopt;
}

template <typename Enum>
Enum enum_up_to(std::uint32_t number, Enum last) {
  return static_cast<Enum>(std::min(number, static_cast<std::uint32_t>(last)));
}

void save_sensor(const Sensor& from, proto::SensorWindows::Sensor& to) {
  const series::Windower::State window = from.windower.state();
  to.set_name(from.name);
  to.mutable_buffer()->Add(window.buffer.begin(), window.buffer.end());
  to.set_skip(window.skip);
  to.set_waiting(window.waiting);
  to.set_sequence(window.sequence);
  to.set_start(window.start);
  for (const series::SensorWindows::Field& field : from.fields) {
    proto::SensorWindows::Field& stored = *to.add_fields();
    if (field.value) stored.set_value(*field.value);
    if (field.clock_ms) stored.set_clock_ms(*field.clock_ms);
    stored.set_repeats(field.repeats);
    stored.set_waited_ms(field.waited_ms);
    stored.set_is_early(field.is_early);
  }
  to.mutable_last()->Add(from.last.begin(), from.last.end());
  to.set_is_running(from.is_running);
  to.set_clock_ms(from.clock_ms);
  to.set_is_joining(from.is_joining);
  if (from.part_ms) to.set_part_ms(*from.part_ms);
  if (from.part_arrived) to.set_part_arrived_ns(stored_time(*from.part_arrived));
  to.set_first_field(from.round.field);
  if (from.round.after_pause) to.set_field_after_pause(*from.round.after_pause);
  to.mutable_pauses_ms()->Add(from.round.pauses_ms.begin(), from.round.pauses_ms.end());
  if (from.time_ms) to.set_time_ms(*from.time_ms);
  if (from.arrived) to.set_arrived_ns(stored_time(*from.arrived));
  to.mutable_intervals_ms()->Add(from.intervals_ms.begin(), from.intervals_ms.end());
  to.set_intervals(from.intervals);
  to.set_behind(from.behind);
  to.set_behind_ms(from.behind_ms);
  to.set_run(from.run);
  to.set_has_coarse_clock(from.has_coarse_clock);
  if (from.batch_ms) to.set_batch_ms(*from.batch_ms);
  to.mutable_batch_first()->Add(from.batch_first.begin(), from.batch_first.end());
  if (from.resent) to.set_resent_ns(stored_time(*from.resent));
}

Sensor restore_sensor(const proto::SensorWindows::Sensor& from, const series::WindowShape& shape, Nanos shift) {
  Sensor to{
      .name = from.name(),
      .windower = series::Windower(shape),
      .last = {from.last().begin(), from.last().end()},
      .is_running = from.is_running(),
      .clock_ms = from.clock_ms(),
      .is_joining = from.is_joining(),
      .part_ms = value_if(from.has_part_ms(), from.part_ms()),
      .part_arrived = value_if(from.has_part_arrived_ns(), restored_time(from.part_arrived_ns(), shift)),
      .round = {.field = from.first_field(), .after_pause = value_if(from.has_field_after_pause(), from.field_after_pause())},
      .time_ms = value_if(from.has_time_ms(), from.time_ms()),
      .arrived = value_if(from.has_arrived_ns(), restored_time(from.arrived_ns(), shift)),
      .intervals = from.intervals(),
      .behind = from.behind(),
      .behind_ms = from.behind_ms(),
      .run = from.run(),
      .has_coarse_clock = from.has_coarse_clock(),
      .batch_ms = value_if(from.has_batch_ms(), from.batch_ms()),
      .batch_first = {from.batch_first().begin(), from.batch_first().end()},
      .resent = value_if(from.has_resent_ns(), restored_time(from.resent_ns(), shift))};
  to.windower.resume({.buffer = {from.buffer().data(), static_cast<std::size_t>(from.buffer_size())},
                      .skip = from.skip(),
                      .waiting = from.waiting(),
                      .sequence = from.sequence(),
                      .start = from.start()});
  for (const proto::SensorWindows::Field& field : from.fields())
    to.fields.push_back({.value = value_if(field.has_value() && field.has_clock_ms(), field.value()),
                         .clock_ms = value_if(field.has_clock_ms(), field.clock_ms()),
                         .repeats = field.repeats(),
                         .waited_ms = field.waited_ms(),
                         .is_early = field.is_early()});
  for (const float ms : from.pauses_ms()) to.round.pauses_ms.push_back(ms > 0 ? ms : 0);
  std::transform(from.intervals_ms().begin(),
                 from.intervals_ms().begin() + std::min<std::ptrdiff_t>(from.intervals_ms_size(), std::ssize(to.intervals_ms)),
                 to.intervals_ms.begin(), [](double ms) { return ms > 0 ? ms : 0; });
  return to;
}

}  // namespace

std::int64_t stored_time(SteadyTime time) { return Nanos(time.time_since_epoch()).count(); }

SteadyTime restored_time(std::int64_t ns, Nanos shift) {
  // About thirty years, so that no difference overflows.
  constexpr std::int64_t kMost = 1'000'000'000'000'000'000;
  return SteadyTime(Nanos(std::clamp(ns, -kMost, kMost)) + shift);
}

void save_reading(const series::Reading& from, proto::InputMessage::Reading& to) {
  to.mutable_values()->Add(from.values.begin(), from.values.end());
  if (from.time) {
    to.set_time_ms(from.time->ms);
    to.set_is_date(from.time->is_date);
    to.set_is_day(from.time->is_day);
  }
  if (!from.sensor.empty()) to.set_sensor(from.sensor);
  if (!from.why.empty()) to.set_why(from.why);
  to.set_fault(static_cast<std::uint32_t>(from.fault));
  to.set_line(from.line);
  to.set_shares_time(from.shares_time);
}

void restore_reading(const proto::InputMessage::Reading& from, series::Reading& to) {
  to.values.assign(from.values().begin(), from.values().end());
  to.time = value_if(from.has_time_ms(), series::ReadingTime{from.time_ms(), from.is_date(), from.is_day()});
  to.sensor = from.sensor();
  to.why = from.why();
  to.fault = enum_up_to(from.fault(), series::ReadingFault::kMalformed);
  to.line = from.line();
  to.shares_time = from.shares_time();
}

void save_windows(const series::SensorWindows& from, proto::SensorWindows& to) {
  proto::SensorWindows::Rules& rules = *to.mutable_rules();
  rules.set_spans_gaps(from.shape().spans_gaps);
  rules.set_hop(from.shape().hop);
  if (const auto gap = from.rules().gap) rules.set_gap_ms(gap->count());
  rules.set_on_invalid(static_cast<std::uint32_t>(from.rules().on_invalid));
  for (const series::ValueRange& range : from.rules().ranges) {
    rules.add_ranges(range.min);
    rules.add_ranges(range.max);
  }
  rules.set_rate_hz(from.rules().rate_hz);
  if (const auto age = from.rules().max_age) rules.set_max_age_ms(age->count());
  rules.set_first(from.rules().first);
  rules.set_arrival_gap_ms(from.arrival_gap().count());
  for (const Sensor& sensor : from.sensors()) save_sensor(sensor, *to.add_sensors());
  const series::ReadingCounts& counts = from.counts();
  to.set_read(counts.read);
  to.set_waiting(counts.waiting);
  to.mutable_outcomes()->Add(counts.outcomes.begin(), counts.outcomes.end());
  to.set_repeated(counts.repeated);
  to.set_gaps(counts.gaps);
  to.set_last_problem(counts.last_problem);
}

std::unique_ptr<series::SensorWindows> restore_windows(const proto::SensorWindows& from, series::WindowShape shape,
                                                       std::vector<std::string> fields, Nanos shift) {
  const proto::SensorWindows::Rules& stored = from.rules();
  shape.spans_gaps = stored.spans_gaps();
  shape.hop = std::max<std::size_t>(1, stored.hop());
  series::ReadingRules rules{.gap = value_if(stored.has_gap_ms(), Millis(stored.gap_ms())),
                             .on_invalid = enum_up_to(stored.on_invalid(), series::OnInvalid::kJoin),
                             .rate_hz = stored.rate_hz(),
                             .max_age = value_if(stored.has_max_age_ms(), Millis(stored.max_age_ms())),
                             .first = stored.first()};
  for (int i = 0; i + 1 < stored.ranges_size(); i += 2) rules.ranges.push_back({stored.ranges(i), stored.ranges(i + 1)});
  auto windows = std::make_unique<series::SensorWindows>(shape, std::move(fields), rules, Millis(stored.arrival_gap_ms()));
  series::ReadingCounts counts{.read = from.read(),
                               .waiting = from.waiting(),
                               .repeated = from.repeated(),
                               .gaps = from.gaps(),
                               .last_problem = from.last_problem()};
  std::copy_n(from.outcomes().begin(), std::min<std::ptrdiff_t>(from.outcomes_size(), std::ssize(counts.outcomes)),
              counts.outcomes.begin());
  std::list<Sensor> sensors;
  for (const proto::SensorWindows::Sensor& sensor : from.sensors())
    if (sensors.size() < windows->sensors_max()) sensors.push_back(restore_sensor(sensor, shape, shift));
  windows->resume(std::move(sensors), std::move(counts));
  return windows;
}

}  // namespace tideline
