#include "core/series/sensor_windows.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

// A few lost readings are no gap.
constexpr double kGapIntervals = 5;
// The coarsest clock that a sensor with a higher rate is expected to have: spreadsheets drop the seconds.
constexpr double kCoarseClockMs = 60'000;
// Of all sensors' windows together.
constexpr std::size_t kWindowBytesMax = 256 << 20;
constexpr std::size_t kSensorsMax = 100'000;
constexpr std::size_t kSensorNameBytesMax = 200;
// After this, a silent sensor gives way to a new one when there is no room.
constexpr std::chrono::minutes kSensorIdle{10};
// The measured rate is compared with the model's after so many readings, and may differ by this factor.
constexpr std::uint64_t kRateReadings = 256;
constexpr double kRateMs = 10'000;  // for clocks that count whole seconds
constexpr double kRateFactorMax = 1.25;
// So many joined rounds show an order. A longer pause within a round is lost messages rather than a busy host.
constexpr std::size_t kOrderedRounds = 3;
constexpr double kJitterMsMax = 1000;

bool is_value(float value) { return !std::isnan(value); }

// Whether `earlier` has every value that `row` has.
bool repeats_row(const std::vector<float>& row, const std::vector<float>& earlier) {
  return std::ranges::equal(row, earlier, [](float one, float other) { return !is_value(one) || one == other; });
}

std::vector<std::size_t> fields_without_value(const std::vector<float>& row) {
  std::vector<std::size_t> missing;
  for (std::size_t i = 0; i < row.size(); ++i)
    if (!is_value(row[i])) missing.push_back(i);
  return missing;
}

// The fields of a join without a value since `clock_ms`, and in any case the one whose value is oldest.
std::vector<std::size_t> stale_fields(const std::vector<SensorWindows::Field>& fields, std::optional<double> clock_ms) {
  const SensorWindows::Field& oldest = *std::ranges::min_element(fields, {}, &SensorWindows::Field::clock_ms);
  std::vector<std::size_t> stale;
  for (std::size_t i = 0; i < fields.size(); ++i)
    if (fields[i].clock_ms < clock_ms || &fields[i] == &oldest) stale.push_back(i);
  return stale;
}

bool is_sensor_name(std::string_view name) { return name.size() <= kSensorNameBytesMax && is_utf8(name); }

// The median. Where readings come in short bursts, as from a device that sends a message for each of its quantities, it is that
// of the pauses between the bursts. REQUIRES: an interval.
double usual_interval_ms(const SensorWindows::Sensor& sensor) {
  constexpr double kBurstMs = 1000, kBurstRatio = 20;
  auto latest = sensor.intervals_ms;
  const std::span known = std::span(latest).first(std::min(sensor.intervals, latest.size()));
  std::ranges::sort(known);
  const double median = known[known.size() / 2];
  const auto pauses = std::ranges::lower_bound(known, std::max(kBurstMs, kBurstRatio * median));
  return median < kBurstMs && pauses != known.end() ? pauses[(known.end() - pauses - 1) / 2] : median;
}

Outcome outcome_of(ReadingFault fault) {
  if (fault == ReadingFault::kMalformed) return Outcome::kMalformed;
  return fault == ReadingFault::kMissing ? Outcome::kMissing : Outcome::kUnavailable;
}

}  // namespace

Status check_first_field(const ReadingRules& rules, const std::vector<std::string>& fields) {
  if (rules.first.empty() || std::ranges::count(fields, rules.first) > 0) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("`first` is '{}', which is none of `fields`", printable(rules.first))};
}

SensorWindows::SensorWindows(const WindowShape& shape, std::vector<std::string> fields, const ReadingRules& rules,
                             Millis arrival_gap)
    : shape_(shape),
      fields_(std::move(fields)),
      rules_(rules),
      arrival_gap_(arrival_gap),
      sensors_max_(std::clamp<std::size_t>(kWindowBytesMax / (shape.rows() * shape.channels * sizeof(float)), 1, kSensorsMax)) {
  rules_.ranges.resize(shape.channels);
  const auto first = static_cast<std::size_t>(std::ranges::find(fields_, rules_.first) - fields_.begin());
  if (!rules_.first.empty() && first < std::min(fields_.size(), shape.channels)) first_field_ = first;
}

void SensorWindows::resume(std::list<Sensor> sensors, ReadingCounts counts) {
  counts_ = std::move(counts);
  const bool keeps_fields = rules_.on_invalid == OnInvalid::kRepeat || rules_.on_invalid == OnInvalid::kJoin;
  for (Sensor& sensor : sensors) {
    if (by_name_.contains(sensor.name)) continue;
    Windower windower(shape_);
    windower.resume(sensor.windower.state());
    sensor.windower = std::move(windower);
    if (sensor.is_joining != (rules_.on_invalid == OnInvalid::kJoin)) forget_values(sensor);
    sensor.fields.resize(keeps_fields ? shape_.channels : 0);
    if (sensor.round.field >= shape_.channels) sensor.round = {};
    if (!sensor.last.empty()) sensor.last.resize(shape_.channels);
    sensors_.push_back(std::move(sensor));
    by_name_.emplace(sensors_.back().name, std::prev(sensors_.end()));
  }
  counts_.sensors = sensors_.size();
}

bool SensorWindows::reject(Outcome outcome, std::string_view sensor, const Reading& reading, std::string_view why) {
  ++counts_[outcome];
  counts_.last_problem = sensor.empty() ? "" : printable(sensor) + ": ";
  if (why.empty())
    counts_.last_problem += reading.why;
  else
    counts_.last_problem += reading.line > 0 ? fmt::format("line {}: {}", reading.line, why) : std::string(why);
  return false;
}

SensorWindows::Sensor* SensorWindows::find(std::string_view name) {
  const auto known = by_name_.find(name);
  if (known == by_name_.end()) return nullptr;
  sensors_.splice(sensors_.end(), sensors_, known->second);
  return &*known->second;
}

SensorWindows::Sensor* SensorWindows::add_sensor(std::string_view name, const ReadingArrival& arrival) {
  if (sensors_.size() == sensors_max_) {
    Sensor& oldest = sensors_.front();
    const std::optional<SteadyTime> heard = std::max(oldest.arrived, oldest.part_arrived);
    if (!arrival.at || (heard && *arrival.at - *heard < kSensorIdle)) return nullptr;
    forget_values(oldest);
    restart(oldest, false);
    by_name_.erase(oldest.name);
    sensors_.pop_front();
  }
  sensors_.push_back({.name = std::string(name), .windower = Windower(shape_)});
  if (rules_.on_invalid == OnInvalid::kRepeat || rules_.on_invalid == OnInvalid::kJoin)
    sensors_.back().fields.resize(shape_.channels);
  by_name_.emplace(sensors_.back().name, std::prev(sensors_.end()));
  counts_.sensors = sensors_.size();
  return &sensors_.back();
}

std::optional<Outcome> SensorWindows::check_values(const Reading& reading, std::string& why) {
  std::optional<Outcome> outcome;
  if (reading.fault != ReadingFault::kNone) outcome = outcome_of(reading.fault);
  row_.assign(shape_.channels, std::numeric_limits<float>::quiet_NaN());
  if (reading.values.size() != shape_.channels) {
    if (outcome) return outcome;
    why = fmt::format("expected {} value{}, found {}", shape_.channels, shape_.channels == 1 ? "" : "s", reading.values.size());
    return Outcome::kMalformed;
  }
  for (std::size_t i = 0; i < shape_.channels; ++i) {
    const double value = reading.values[i];
    const ValueRange& range = rules_.ranges[i];
    if (value >= range.min && value <= range.max && std::abs(value) <= std::numeric_limits<float>::max()) {
      row_[i] = static_cast<float>(value);
    } else if (!outcome || (outcome == Outcome::kMissing && !std::isnan(value) && rules_.on_invalid == OnInvalid::kJoin)) {
      outcome = Outcome::kOutOfRange;
      why = fmt::format("{} is {}, outside {:g} to {:g}", field_name(i), value, range.min, range.max);
    }
  }
  return outcome;
}

std::string SensorWindows::field_name(std::size_t field) const {
  return field < fields_.size() ? "'" + printable(fields_[field]) + "'" : "a value";
}

void SensorWindows::note_missing(std::string_view name, Sensor* sensor, const Reading& reading,
                                 const std::vector<std::size_t>& missing) {
  constexpr double kDeadMsMin = 30'000;
  // Each becomes an alarm, and a model may have thousands of fields.
  constexpr std::size_t kNamedFieldsMax = 16;
  if (missing.empty()) return;
  UncheckedReading& unchecked = unchecked_.emplace(UncheckedReading{.sensor = std::string(name)});
  for (const std::size_t field : std::span(missing).first(std::min(missing.size(), kNamedFieldsMax)))
    unchecked.missing.push_back(field < fields_.size() ? fields_[field] : fmt::format("field {}", field + 1));
  if (sensor == nullptr) return;
  unchecked.sequence = sensor->windower.state().sequence;
  if (!reading.time || !reading.time->is_date || !sensor->used_ms) return;

  const double now_ms = reading.time->ms, used_ms = *sensor->used_ms;
  const auto is_overdue = [&](double ms) { return now_ms - ms >= kDeadMsMin && exceeds_gap(*sensor, now_ms - ms, true); };
  sensor->value_ms.resize(shape_.channels, used_ms);
  for (std::size_t field = 0; field < shape_.channels; ++field)
    if (!std::ranges::binary_search(missing, field)) sensor->value_ms[field] = now_ms;
  std::vector<std::string> dead;
  for (std::size_t i = 0; i < unchecked.missing.size(); ++i)
    if (is_overdue(sensor->value_ms[missing[i]])) dead.push_back(unchecked.missing[i]);
  // Fields that fail in turn leave the sensor unchecked too.
  if (dead.empty() && sensor->dead.empty() && is_overdue(used_ms)) dead = unchecked.missing;
  if (dead.empty() || dead == sensor->dead) return;
  unchecked.dead = sensor->dead = std::move(dead);
  unchecked.time_ms = std::llround(now_ms);
}

std::optional<std::string> SensorWindows::repeat_values(Sensor& sensor, bool is_absent, Millis waited) {
  // Fields that arrive one by one wait for all others, and the next round may have another order.
  const std::size_t repeats_max = std::max({shape_.length / 2, is_absent ? 2 * (shape_.channels - 1) : 0, std::size_t{1}});
  std::optional<std::string> lack;
  for (std::size_t i = 0; i < row_.size(); ++i) {
    Field& field = sensor.fields[i];
    if (is_value(row_[i])) {
      field = {.value = row_[i], .clock_ms = sensor.clock_ms, .waited_ms = waited.count()};
    } else if (!field.value) {
      lack = lack.value_or("");
    } else if (rules_.max_age ? sensor.clock_ms - *field.clock_ms + field.waited_ms > rules_.max_age->count()
                              : ++field.repeats > repeats_max) {
      lack = fmt::format("; the last value of {} is too old to be repeated (`max_age` sets the limit)", field_name(i));
    } else {
      row_[i] = *field.value;
    }
  }
  return lack;
}

void SensorWindows::use_waiting_values(Sensor& sensor, const Reading& next, const Emit& emit) {
  Reading joined{.time = next.time, .line = next.line};
  if (joined.time) joined.time->ms = sensor.part_ms.value_or(joined.time->ms);
  const std::vector<float> part = row_;
  for (std::size_t i = 0; i < row_.size(); ++i) row_[i] = *std::exchange(sensor.fields[i].value, std::nullopt);
  if (std::exchange(sensor.is_joining, false)) --counts_.waiting;
  (void)use_row(sensor, joined, {.at = sensor.part_arrived}, std::nullopt, {}, emit);
  row_ = part;
}

std::optional<bool> SensorWindows::join_values(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival,
                                               const Emit& emit) {
  const bool is_own_time = reading.time && sensor.part_ms;
  std::optional<double> pause_ms;
  // A step back makes the waiting values as doubtful as a pause does.
  if (is_own_time)
    pause_ms = std::abs(reading.time->ms - *sensor.part_ms);
  else if (arrival.at && sensor.part_arrived)
    pause_ms = std::abs(Millis(*arrival.at - *sensor.part_arrived).count());
  const auto part = static_cast<std::size_t>(std::ranges::find_if(row_, is_value) - row_.begin());
  const auto values = static_cast<std::size_t>(std::ranges::count_if(row_, is_value));
  const bool has_kept_order = sensor.run >= kOrderedRounds && sensor.round.after_pause == sensor.round.field;
  Pause pause =
      first_field_ || values == row_.size() ? Pause::kUnclear : sensor.round.follow(part, values, row_.size(), pause_ms);
  const auto has_value = [](const Field& field) { return field.value.has_value(); };
  const auto is_in_round = [](const Field& field) { return field.value && !field.is_early; };
  // A single pause does not end a round while the order has been consistent.
  if (pause == Pause::kBetweenRounds && has_kept_order && pause_ms < kJitterMsMax && !sensor.fields[part].value &&
      std::ranges::any_of(sensor.fields, is_in_round))
    pause = Pause::kUnclear;
  // Only this pause shows that the waiting values were one round, in another order than was expected.
  if (pause == Pause::kBetweenRounds && sensor.fields[part].is_early && std::ranges::all_of(sensor.fields, has_value))
    use_waiting_values(sensor, reading, emit);
  sensor.clock_ms += pause_ms.value_or(0);
  sensor.part_ms = reading.time ? std::optional(reading.time->ms) : std::nullopt;
  sensor.part_arrived = arrival.at;

  const auto has_expired = [&](const Field& field) {
    const double age_ms = sensor.clock_ms - field.clock_ms.value_or(0);
    return rules_.max_age ? age_ms > rules_.max_age->count() : exceeds_gap(sensor, age_ms, is_own_time);
  };
  const std::size_t first = first_field_.value_or(sensor.round.field);
  const bool is_unfinished = std::ranges::any_of(sensor.fields, is_in_round);
  const bool is_open =
      std::ranges::any_of(sensor.fields, [&](const Field& field) { return is_in_round(field) && !has_expired(field); });
  // After a pause any field may begin, unless it may be the rest of a round that a stall of the link has divided.
  const bool begins = is_value(row_[first]) ? !is_open || pause != Pause::kWithinRound || is_in_round(sensor.fields[first])
                                            : !is_unfinished && pause == Pause::kBetweenRounds;
  const bool is_early = !begins && (!is_open || pause == Pause::kBetweenRounds);
  const std::optional<double> previous_round_ms = sensor.fields[part].clock_ms;
  bool has_lost = false;
  for (std::size_t i = 0; i < row_.size(); ++i) {
    Field& field = sensor.fields[i];
    if (field.value &&
        (is_value(row_[i]) || pause == Pause::kBetweenRounds || (begins && !field.is_early) || has_expired(field))) {
      has_lost = true;
      field.value.reset();
    }
    if (is_value(row_[i])) field = {.value = row_[i], .clock_ms = sensor.clock_ms, .is_early = is_early};
  }
  // The parts count as one reading, and each that loses a value as another.
  if (std::exchange(sensor.is_joining, false)) {
    --counts_.waiting;
    if (!has_lost) --counts_.read;
  }
  const auto absent = std::ranges::find_if_not(sensor.fields, is_in_round);
  if (absent != sensor.fields.end()) {
    sensor.is_joining = true;
    ++counts_.waiting;
    if (has_lost) note_missing(sensor.name, &sensor, reading, stale_fields(sensor.fields, previous_round_ms));
    return !has_lost || reject(Outcome::kMissing, sensor.name, reading,
                               field_name(static_cast<std::size_t>(absent - sensor.fields.begin())) +
                                   " has not arrived in time to be joined with the other fields");
  }
  if (has_lost) ++counts_[Outcome::kMissing];
  for (std::size_t i = 0; i < row_.size(); ++i) row_[i] = *std::exchange(sensor.fields[i].value, std::nullopt);
  return std::nullopt;
}

void SensorWindows::forget_values(Sensor& sensor) {
  for (Field& field : sensor.fields) field.value.reset();
  if (!std::exchange(sensor.is_joining, false)) return;
  --counts_.waiting;
  ++counts_[Outcome::kIncomplete];
}

double SensorWindows::pace_ms(const Sensor& sensor, double interval_ms) const {
  if (rules_.on_invalid != OnInvalid::kRepeat || interval_ms < 0 || std::ranges::none_of(row_, is_value) ||
      std::ranges::all_of(row_, is_value))
    return interval_ms;
  std::optional<double> latest_ms;
  for (std::size_t i = 0; i < row_.size(); ++i)
    if (is_value(row_[i])) latest_ms = std::max(latest_ms, sensor.fields[i].clock_ms);
  return latest_ms ? sensor.clock_ms + interval_ms - *latest_ms : 0;
}

bool SensorWindows::exceeds_gap(const Sensor& sensor, double interval_ms, bool is_own_time) const {
  if (rules_.gap) return interval_ms > rules_.gap->count();
  if (!is_own_time && interval_ms <= arrival_gap_.count()) return false;
  if (sensor.intervals == 0)
    return is_own_time && rules_.rate_hz > 0 && !sensor.has_coarse_clock &&
           interval_ms > std::max(kGapIntervals * 1e3 / rules_.rate_hz, kCoarseClockMs);
  const double usual = std::max(usual_interval_ms(sensor), rules_.rate_hz > 0 ? 1e3 / rules_.rate_hz : 0);
  return interval_ms > kGapIntervals * usual;
}

bool SensorWindows::is_clock_reset(Sensor& sensor, double time_ms) const {
  sensor.behind = sensor.behind > 0 && time_ms >= sensor.behind_ms ? sensor.behind + 1 : 1;
  sensor.behind_ms = time_ms;
  // With `gap: never` only the count decides.
  const bool is_far = (rules_.gap && std::isinf(rules_.gap->count())) || sensor.intervals == 0 ||
                      exceeds_gap(sensor, *sensor.time_ms - time_ms, true);
  return sensor.behind >= kClockResetReadings && is_far;
}

bool SensorWindows::is_resent(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival) const {
  if (!arrival.at || !sensor.is_running || reading.time->ms > *sensor.time_ms) return false;
  if (arrival.at != sensor.arrived && reading.time->ms < *sensor.time_ms && sensor.batch_ms == reading.time->ms &&
      repeats_row(row_, sensor.batch_first))
    sensor.resent = arrival.at;
  return sensor.resent == arrival.at;
}

void SensorWindows::check_first_interval(Sensor& sensor, double second_ms) {
  if (rules_.gap || spans_gaps() || sensor.intervals != 1 || sensor.run != 2 || shape_.length <= 2 || second_ms <= 0) return;
  const double usual = std::max(second_ms, rules_.rate_hz > 0 ? 1e3 / rules_.rate_hz : 0);
  if (sensor.intervals_ms[0] <= kGapIntervals * usual) return;
  // The second reading begins the new window.
  restart(sensor, true);
  sensor.windower.add(sensor.last, [](const SampleWindow&) {});
  --counts_[Outcome::kIncomplete];
  ++counts_.waiting;
  sensor.is_running = true;
  sensor.run = 1;
  sensor.intervals = 0;
}

void SensorWindows::measure_rate(double interval_ms) {
  measured_ms_ += interval_ms;
  if (++measured_ < kRateReadings || measured_ms_ < kRateMs) return;
  const double rate_hz = 1e3 * static_cast<double>(std::exchange(measured_, 0)) / std::exchange(measured_ms_, 0);
  const bool differs = std::max(rate_hz, rules_.rate_hz) > kRateFactorMax * std::min(rate_hz, rules_.rate_hz);
  counts_.warning =
      differs ? fmt::format("the times show {:.3g} readings a second, but the model expects {:g}", rate_hz, rules_.rate_hz) : "";
}

void SensorWindows::restart(Sensor& sensor, bool is_gap) {
  const std::size_t discarded = is_gap && spans_gaps() ? 0 : sensor.windower.restart();
  counts_.waiting -= discarded;
  counts_[Outcome::kIncomplete] += discarded;
  if (is_gap && sensor.is_running) ++counts_.gaps;
  sensor.is_running = false;
  sensor.run = 0;
}

void SensorWindows::restart(bool is_gap) {
  for (Sensor& sensor : sensors_) {
    forget_values(sensor);
    sensor.round.pauses_ms.clear();
    restart(sensor, is_gap);
  }
}

std::optional<Outcome> SensorWindows::check_time(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival) {
  std::optional<double> interval_ms;
  if (reading.time && sensor.time_ms)
    interval_ms = reading.time->ms - *sensor.time_ms;
  else if (arrival.at && sensor.arrived)
    interval_ms = std::max(0.0, Millis(*arrival.at - *sensor.arrived).count());
  if (!interval_ms) return std::nullopt;
  const bool is_own_time = reading.time && sensor.time_ms;
  if (is_own_time && is_resent(sensor, reading, arrival)) return Outcome::kDuplicate;
  if (*interval_ms < 0 && !is_clock_reset(sensor, reading.time->ms)) return Outcome::kLate;
  if (*interval_ms == 0 && is_own_time && !reading.shares_time) {
    if (reading.time->is_day && arrival.at)
      counts_.warning = fmt::format("several readings have only their day: {}", kJoinTimeAdvice);
    // A coarse clock gives several readings the same time, and then equal values show no duplicate.
    sensor.has_coarse_clock = sensor.has_coarse_clock || !repeats_row(row_, sensor.last);
    if (!sensor.has_coarse_clock) return Outcome::kDuplicate;
  }
  const double pace = pace_ms(sensor, *interval_ms);
  if (is_own_time) check_first_interval(sensor, pace);
  if (*interval_ms < 0 || exceeds_gap(sensor, *interval_ms, is_own_time)) {
    forget_values(sensor);
    restart(sensor, true);
  } else if (is_own_time && reading.time->is_date && rules_.rate_hz > 0 && sensor.is_running) {
    measure_rate(*interval_ms);
  }
  if (pace > 0) sensor.intervals_ms[sensor.intervals++ % sensor.intervals_ms.size()] = pace;
  if (rules_.on_invalid == OnInvalid::kRepeat) sensor.clock_ms += std::max(*interval_ms, 0.0);
  return std::nullopt;
}

bool SensorWindows::add(const Reading& reading, const ReadingArrival& arrival, const Emit& emit) {
  ++counts_.read;
  std::string joined;
  if (!arrival.sensor.empty() && !reading.sensor.empty()) joined = fmt::format("{}/{}", arrival.sensor, reading.sensor);
  const std::string_view name = !joined.empty()          ? joined
                                : reading.sensor.empty() ? arrival.sensor
                                                         : std::string_view(reading.sensor);
  if (arrival.is_retained) {
    ++counts_[Outcome::kRetained];
    return false;
  }
  Sensor* sensor = find(name);
  std::string why;
  std::optional<Outcome> invalid = check_values(reading, why);
  const bool repeats = rules_.on_invalid == OnInvalid::kRepeat, joins = rules_.on_invalid == OnInvalid::kJoin;
  const bool has_values = std::ranges::any_of(row_, is_value);
  const bool can_complete = invalid != Outcome::kMalformed && (has_values ? repeats || joins : repeats && sensor != nullptr);
  if (invalid && !can_complete) {
    if (sensor != nullptr && (repeats || rules_.on_invalid == OnInvalid::kRestart)) restart(*sensor, true);
    // A message without any of the fields is about something else, and one of a join lacks the others anyway.
    const bool has_fields = has_values || (!joins && (invalid == Outcome::kUnavailable || invalid == Outcome::kOutOfRange));
    if (has_fields && is_sensor_name(name)) note_missing(name, sensor, reading, fields_without_value(row_));
    if (invalid == Outcome::kMissing && has_values && sensor == nullptr) {
      (void)reject(*invalid, name, reading, why);
      counts_.last_problem += " (for fields that arrive one by one, set `invalid: join` or `invalid: repeat`)";
      return false;
    }
    return reject(*invalid, name, reading, why);
  }
  if (sensor == nullptr) {
    if (!is_sensor_name(name))
      return reject(Outcome::kMalformed, name, reading,
                    fmt::format("a sensor's name must be UTF-8 of at most {} bytes", kSensorNameBytesMax));
    sensor = add_sensor(name, arrival);
    if (sensor == nullptr)
      return reject(Outcome::kOverLimit, name, reading,
                    fmt::format("a task keeps the windows of {} sensors at most", sensors_max_));
  }
  if (joins) {
    if (const std::optional<bool> is_taken = join_values(*sensor, reading, arrival, emit)) return *is_taken;
    invalid.reset();
  }
  return use_row(*sensor, reading, arrival, invalid, why, emit);
}

bool SensorWindows::use_row(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival, std::optional<Outcome> invalid,
                            std::string_view why, const Emit& emit) {
  if (const auto unfit = check_time(sensor, reading, arrival))
    return reject(*unfit, sensor.name, reading,
                  unfit == Outcome::kLate ? "its time is before the previous reading's (the oldest must come first)"
                                          : "it has the time and the values of an earlier reading");
  const Millis waited = reading.time ? Millis(0) : arrival.waited.value_or(Millis(0));
  const std::optional<std::string> lack =
      rules_.on_invalid == OnInvalid::kRepeat ? repeat_values(sensor, invalid == Outcome::kMissing, waited) : std::nullopt;

  sensor.time_ms = reading.time ? std::optional(reading.time->ms) : std::nullopt;
  if (arrival.at != sensor.arrived) {
    sensor.batch_ms = sensor.time_ms;
    sensor.batch_first = row_;
  }
  sensor.arrived = arrival.at;
  sensor.last = row_;
  sensor.behind = 0;
  if (lack) {
    note_missing(sensor.name, &sensor, reading, fields_without_value(row_));
    restart(sensor, true);
    (void)reject(invalid.value_or(Outcome::kMissing), sensor.name, reading, why);
    counts_.last_problem += *lack;
    return false;
  }
  ++sensor.run;
  sensor.used_ms = sensor.time_ms;
  sensor.value_ms.clear();
  sensor.dead.clear();
  if (sensor.windower.state().sequence == 0) unchecked_ = UncheckedReading{.sensor = sensor.name};
  sensor.is_running = true;
  if (invalid) ++counts_.repeated;
  const std::size_t before = sensor.windower.waiting();
  sensor.windower.add(row_, [&](const SampleWindow& window) { emit(sensor.name, window); });
  const std::size_t after = sensor.windower.waiting();
  counts_.waiting = counts_.waiting + after - before;
  counts_[Outcome::kUsed] += before + 1 - after;
  return true;
}

}  // namespace tideline::series
