#include "runtime/readings/reading_feed.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/hash.h"
#include "core/base/log.h"
#include "core/platform/wall_time.h"
#include "core/series/reading_parser.h"
#include "core/series/time_cells.h"
#include "runtime/readings/field_topics.h"
#include "runtime/readings/stored_windows.h"
#include "runtime/sinks/mqtt_connection.h"

namespace tideline {
namespace {

using SourceKind = series::ReadingSource::Kind;

// A broker that has read no acknowledgement for so long has closed the connection.
constexpr std::chrono::minutes kReceiptTime{2};

QueueFeedOptions queue_options(const series::ReadingSource& source, const ReadingFeedOptions& options, std::string silence) {
  return {.drop = options.drop,
          .waiting_max = backlog_for(options.rate_hz),
          .can_block = source.kind == SourceKind::kFile || source.kind == SourceKind::kCommand,
          .is_paced = source.kind == SourceKind::kFile,
          .gap_max = camera::frame_gap_max(source.timeout, options.rate_hz),
          .silence = std::move(silence)};
}

series::WindowShape window_shape(const InputTemplate& model) {
  const SignalSection& signal = *model.signal;
  return {.length = signal.length,
          .hop = signal.hop,
          .context = signal.context,
          .channels = signal.fields,
          .spans_gaps = model.spans_gaps};
}

// The keys are stored, so their texts never change.
StoredFeed::Definition definition_of(const series::ReadingSource& source, const SignalSection& signal,
                                     std::vector<std::string> subscriptions) {
  // A file is known by its content, and a command's folder or an endpoint's address does not change the sensors.
  std::string origin = fmt::format("{}\n{}\n{}", source.key(), source.format.sensor, fmt::join(source.format.fields, "\n"));
  if (source.kind == SourceKind::kMqtt) origin += "\n" + source.topic;
  std::string window = fmt::format("{} {} {}", signal.length, signal.fields, fmt::join(signal.field_names, "\n"));
  if (source.kind != SourceKind::kFile)
    return {StoredFeed::Keeps::kReadings, sha256(origin).hex(), sha256(window).hex(), std::move(subscriptions)};
  // All that decides which windows a file has.
  const series::ReadingFormat& format = source.format;
  const series::ReadingRules& rules = source.rules;
  const std::optional<int> minutes = format.time_zone == "local" ? -24 * 60 : series::offset_minutes(format.time_zone);
  const std::string zone = minutes || format.time_zone.empty() ? std::to_string(minutes.value_or(-1)) : format.time_zone;
  window += fmt::format("\n{}\n{} {} {} {} {} {} {} {} {} {} {}", origin, format.time, static_cast<int>(format.decimal),
                        static_cast<int>(format.dates), static_cast<int>(format.clock), format.time_unit_ms, zone, signal.hop,
                        rules.gap.value_or(Millis(-1)).count(), static_cast<int>(rules.on_invalid), rules.rate_hz,
                        rules.max_age.value_or(Millis(-1)).count());
  for (const series::ValueRange& range : rules.ranges) window += fmt::format(" {} {}", range.min, range.max);
  if (!rules.first.empty()) window += "\n" + rules.first;
  if (!format.time_format.empty()) window += "\n" + format.time_format;
  return {StoredFeed::Keeps::kPosition, sha256(origin).hex(), sha256(window).hex()};
}

// A new SourceClock may give uptimes and times of day another origin. A large step back is then a gap, and no late reading.
void expect_clock_reset(series::SensorWindows::Sensor& sensor) {
  constexpr double kDateMsMin = 1e12;
  if (!sensor.time_ms || *sensor.time_ms >= kDateMsMin) return;
  sensor.behind = series::kClockResetReadings;
  sensor.behind_ms = std::numeric_limits<double>::lowest();
}

}  // namespace

Result<series::ReadingSource> fit_source(series::ReadingSource source, const InputTemplate& model,
                                         const ReadingFeedOptions& options) {
  const auto& signal = model.signal;
  if (!signal || signal->is_sound())
    return Error{ErrorCode::kInvalidArgument,
                 "readings need a model.yaml with a window, such as `input: {window: {length: 128, hop: 64}}`; for a model that "
                 "takes one reading, the length is 1 (docs/guides/sensors.md)"};
  if (source.format.fields.empty()) source.format.fields = signal->field_names;
  if (!source.format.fields.empty() && source.format.fields.size() != signal->fields)
    return Error{ErrorCode::kInvalidArgument, fmt::format("`fields` has {} names, but the model takes {} in each reading",
                                                          source.format.fields.size(), signal->fields)};
  if (source.format.fields != signal->field_names && std::ranges::is_permutation(source.format.fields, signal->field_names))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("`fields` has the model's names in another order, which would swap its inputs: write [{}]",
                             fmt::join(signal->field_names, ", "))};
  if (source.kind == SourceKind::kFile && options.drop != DropRule::kNone)
    return Error{ErrorCode::kInvalidArgument, "a file of readings waits for the model and drops no window: remove the drop rule"};
  TIDELINE_CHECK_OK(series::check_first_field(source.rules, source.format.fields));
  source.format.width = signal->fields;
  source.format.has_long_windows = signal->length + signal->context > 1;
  source.rules.rate_hz = signal->rate;
  source.rules.ranges.assign(signal->fields, {});
  for (std::size_t field = 0; field < signal->fields; ++field)
    if (const auto range = signal->range_of(field)) source.rules.ranges[field] = {range->min, range->max};
  return source;
}

series::ReadingArrival arriving_now(std::string_view sensor) {
  return {.sensor = sensor, .at = std::chrono::steady_clock::now(), .wall_ms = static_cast<double>(wall_ms())};
}

ReadingBatch::ReadingBatch() : record_(std::make_unique<proto::InputRecord>()) {}

ReadingBatch::~ReadingBatch() = default;

bool ReadingBatch::empty() const { return record_->messages().empty(); }

void ReadingBatch::clear() {
  // Clear() keeps the memory, which pays only for small batches.
  constexpr std::size_t kReusedReadingsMax = 256;
  if (std::exchange(readings_, 0) > kReusedReadingsMax) *record_ = {};
  record_->Clear();
}

void ReadingBatch::begin_message(const series::ReadingArrival& arrival, std::uint64_t receipt) {
  proto::InputMessage& message = *record_->add_messages();
  message.mutable_sensor()->assign(arrival.sensor);
  if (arrival.at) message.set_arrived_ns(stored_time(*arrival.at));
  message.set_is_retained(arrival.is_retained);
  message.set_receipt(receipt);
  if (arrival.waited) message.set_waited_ms(arrival.waited->count());
}

void ReadingBatch::add(const series::Reading& reading) {
  save_reading(reading, *record_->mutable_messages()->rbegin()->add_readings());
  ++readings_;
}

ReadingFeed::ReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                         std::string silence, std::vector<std::string> subscriptions)
    : StoredFeed(queue_options(source, options, silence), definition_of(source, *model.signal, std::move(subscriptions))),
      model_(owning(model)),
      source_(source),
      arrival_gap_(camera::frame_gap_max(source.timeout, options.rate_hz)),
      silence_(std::move(silence)),
      logs_(options.logs),
      clock_(source.format),
      windows_(std::make_unique<series::SensorWindows>(window_shape(model), source.format.fields, source.rules, arrival_gap_)) {}

Bytes ReadingFeed::window_bytes() const { return Bytes{model_.signal->samples()} * model_.signal->fields * sizeof(float); }

QueueRoom ReadingFeed::room_for_batch(const ReadingBatch& batch) const {
  std::set<std::string_view> sensors;
  for (const proto::InputMessage& message : batch.record_->messages())
    for (const proto::InputMessage::Reading& reading : message.readings()) sensors.insert(reading.sensor());
  return room_for(std::min(batch.readings(), batch.readings() / model_.signal->hop + sensors.size()), window_bytes());
}

Result<std::size_t> ReadingFeed::take(ReadingBatch& batch, bool is_acknowledged) {
  (void)wait_for_room(closed());
  const std::lock_guard lock(log_mutex());
  const Status stored = append(*batch.record_, is_acknowledged);
  const std::size_t taken = stored ? apply(*batch.record_, Nanos(0)) : 0;
  batch.clear();
  TIDELINE_CHECK_OK(stored);
  return taken;
}

void ReadingFeed::take_unstored(const series::Reading& reading) {
  note_columns(reading);
  if (!wait_for_room(closed())) return;
  const std::lock_guard lock(log_mutex());
  (void)add(reading, {}, {});
}

void ReadingFeed::note_gap(bool is_new_session) {
  proto::InputRecord record;
  record.set_is_gap(true);
  record.set_is_new_session(is_new_session);
  const std::lock_guard lock(log_mutex());
  if (append(record, false)) (void)apply(record, Nanos(0));
}

std::set<std::uint64_t> ReadingFeed::receipts() const {
  const std::lock_guard lock(log_mutex());
  std::set<std::uint64_t> all;
  for (const auto& [receipt, time] : receipts_) all.insert(receipt);
  return all;
}

std::optional<SteadyTime> ReadingFeed::caught_up() const {
  const std::lock_guard lock(windows_mutex_);
  return caught_up_;
}

void ReadingFeed::set_caught_up(SteadyTime time) {
  const std::lock_guard lock(windows_mutex_);
  caught_up_ = std::max(caught_up_.value_or(time), time);
}

void ReadingFeed::note_columns(const series::Reading& reading) {
  const std::lock_guard lock(windows_mutex_);
  if (columns_.add(reading)) has_new_columns_ = true;
}

std::size_t ReadingFeed::apply(const proto::InputRecord& record, Nanos shift) {
  if (record.is_gap()) {
    const std::lock_guard lock(windows_mutex_);
    windows_->restart(true);
  }
  const SteadyTime time = restored_time(record.clock_ns(), shift);
  if (record.is_new_session()) receipts_.clear();
  std::size_t taken = 0;
  series::Reading reading;
  for (const proto::InputMessage& message : record.messages()) {
    if (message.receipt() != 0) {
      receipts_.emplace_back(message.receipt(), time);
      while (receipts_.size() > answers::kMqttUnacknowledgedMax || time - receipts_.front().second > kReceiptTime)
        receipts_.pop_front();
    }
    const series::ReadingArrival arrival{
        .sensor = message.sensor(),
        .at = message.has_arrived_ns() ? std::optional(restored_time(message.arrived_ns(), shift)) : std::nullopt,
        .is_retained = message.is_retained(),
        .waited = message.has_waited_ms() ? std::optional(Millis(message.waited_ms())) : std::nullopt};
    if (arrival.at && !arrival.waited && !arrival.is_retained) set_caught_up(*arrival.at);
    for (const proto::InputMessage::Reading& stored : message.readings()) {
      restore_reading(stored, reading);
      if (add(reading, arrival, {.taken_ms = record.wall_ms(), .arrived = time})) ++taken;
    }
  }
  return taken;
}

bool ReadingFeed::add(const series::Reading& reading, const series::ReadingArrival& arrival, FedFrame frame) {
  std::optional<Result<std::vector<Tensor>>> inputs;
  std::unique_lock lock(windows_mutex_);
  const auto emit = [&](const std::string& sensor, const series::SampleWindow& window) {
    inputs = model_.with_window(window.values);
    frame.source = sensor;
    frame.sequence = window.sequence;
    frame.follows_gap = window.follows_gap;
    // A join may end only with the part that follows it, so the times are the sensor's and not the reading's.
    const series::SensorWindows::Sensor& state = windows_->sensors().back();
    if (reading.time && reading.time->is_date && state.time_ms > 0) {
      frame.taken_ms = std::llround(*state.time_ms);
      return;
    }
    if (arrival.at && state.arrived) frame.taken_ms -= std::llround(Millis(*arrival.at - *state.arrived).count());
    frame.is_time_estimated = arrival.waited.has_value();
  };
  const std::uint64_t duplicates = windows_->counts()[series::Outcome::kDuplicate];
  const bool is_taken = windows_->add(reading, arrival, emit);
  if (is_taken && arrival.at) pace_.record_arrival(*arrival.at);
  const std::optional<series::UncheckedReading> unchecked = windows_->take_unchecked();
  const series::OnUncheckedReading listener = unchecked ? on_unchecked_ : nullptr;
  lock.unlock();
  if (unchecked && listener) listener(*unchecked);
  if (!is_taken) {
    if (!arrival.is_retained && windows_->counts()[series::Outcome::kDuplicate] == duplicates)
      rejected("no reading is usable: " + windows_->counts().last_problem);
    return false;
  }
  alive();
  if (!inputs) return true;
  if (!*inputs) {
    push_bad(inputs->error().message);
    return true;
  }
  frame.values = std::move(**inputs);
  set_sources(windows_->counts().sensors);
  push_now(std::move(frame));
  return true;
}

void ReadingFeed::save(proto::InputCheckpoint& checkpoint) const {
  save_windows(*windows_, *checkpoint.mutable_readings());
  for (const auto& [receipt, time] : receipts_) checkpoint.add_receipts(receipt);
  if (const auto time = caught_up()) checkpoint.set_caught_up_ns(stored_time(*time));
  checkpoint.set_next(each_unsettled([&](std::uint64_t number, const FedFrame& frame) {
    proto::InputCheckpoint::Window& window = *checkpoint.add_windows();
    const Buffer& data = frame.values[model_.position].data;
    window.mutable_values()->Resize(static_cast<int>(data.size() / sizeof(float)), 0);
    std::memcpy(window.mutable_values()->mutable_data(), data.data(), data.size());
    window.set_number(number);
    window.set_id(frame.id);
    window.set_taken_ms(frame.taken_ms);
    window.set_arrived_ns(stored_time(frame.arrived));
    window.set_sensor(frame.source);
    window.set_sequence(frame.sequence);
    window.set_follows_gap(frame.follows_gap);
    window.set_is_time_estimated(frame.is_time_estimated);
  }));
}

void ReadingFeed::replay(const proto::InputLog& log, Nanos shift) {
  const proto::InputCheckpoint& checkpoint = log.records(0).checkpoint();
  for (const proto::InputCheckpoint::Window& window : checkpoint.windows()) {
    auto inputs = model_.with_window({window.values().data(), static_cast<std::size_t>(window.values_size())});
    if (!inputs) {
      count_lost(1);
      continue;
    }
    restore_frame(window.number(), {.values = std::move(*inputs),
                                    .taken_ms = window.taken_ms(),
                                    .arrived = restored_time(window.arrived_ns(), shift),
                                    .source = window.sensor(),
                                    .sequence = window.sequence(),
                                    .follows_gap = window.follows_gap(),
                                    .is_time_estimated = window.is_time_estimated(),
                                    .id = window.id()});
  }
  for (const std::uint64_t receipt : checkpoint.receipts())
    receipts_.emplace_back(receipt, restored_time(log.records(0).clock_ns(), shift));
  set_caught_up(restored_time(checkpoint.has_caught_up_ns() ? checkpoint.caught_up_ns() : log.records(0).clock_ns(), shift));
  // Under the rules of that time, so that the windows get the same numbers.
  std::unique_lock lock(windows_mutex_);
  windows_ = restore_windows(checkpoint.readings(), window_shape(model_), format().fields, shift);
  lock.unlock();
  for (const proto::InputRecord& record : log.records()) (void)apply(record, shift);

  const bool is_same_source = checkpoint.source_key() == definition().source_key;
  lock.lock();
  if (!is_same_source || source_.kind == SourceKind::kCommand) windows_->restart(true);
  if (!is_same_source) windows_->restart(false);
  lock.unlock();
  auto sensors = is_same_source ? windows_->sensors() : std::list<series::SensorWindows::Sensor>();
  std::ranges::for_each(sensors, expect_clock_reset);
  continue_sensors(std::move(sensors), arrival_gap_);
}

void ReadingFeed::continue_sensors(std::list<series::SensorWindows::Sensor> sensors, Millis arrival_gap) {
  auto next = std::make_unique<series::SensorWindows>(window_shape(model_), format().fields, source_.rules, arrival_gap);
  next->resume(std::move(sensors), windows_->counts());
  const std::lock_guard lock(windows_mutex_);
  windows_.swap(next);
}

series::SilenceRules ReadingFeed::watch_sensors(const series::OnUncheckedReading& listener) {
  const std::lock_guard lock(windows_mutex_);
  on_unchecked_ = listener;
  return {.gap = source_.rules.gap, .timeout = source_.timeout, .is_recording = source_.kind == SourceKind::kFile};
}

bool ReadingFeed::stand_in_for(const StoredFeed& next) {
  const auto* const other = dynamic_cast<const ReadingFeed*>(&next);
  if (other == nullptr || other->source_ != source_ || !makes_same_requests(model_, other->model_)) return false;
  take_options_of(next);
  const std::lock_guard lock(log_mutex());
  if (other->arrival_gap_ == windows_->arrival_gap()) return true;
  continue_sensors(windows_->sensors(), other->arrival_gap_);
  commit_checkpoint();
  return true;
}

void ReadingFeed::parse_message(std::string_view payload, const series::ReadingFormat& format,
                                const series::ReadingArrival& arrival, const series::TakeReading& take) {
  const MutexLock lock(clock_mutex_);
  series::parse_message(payload, format, clock_, arrival, [&](const series::Reading& reading) {
    if (!arrival.is_retained) note_columns(reading);
    return take(reading);
  });
}

Status ReadingFeed::parse_text(std::string_view text, std::string_view name, const series::ReadingArrival& arrival,
                               const series::TakeReading& take) {
  const MutexLock lock(clock_mutex_);
  const auto parsed = series::parse_readings(text, name, format(), clock_, arrival, [&](const series::Reading& reading) {
    note_columns(reading);
    return take(reading);
  });
  return parsed ? Status() : parsed.error();
}

void ReadingFeed::finish(std::string why) {
  {
    const std::scoped_lock lock(log_mutex(), windows_mutex_);
    windows_->restart(false);
  }
  end(std::move(why));
}

std::optional<FedFrame> ReadingFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  std::optional<FedFrame> frame = StoredFeed::wait(deadline, cancel);
  // A single run has them in its summary.
  if (frame && !logs_ && has_new_columns_.exchange(false))
    log(LogLevel::kInfo, fmt::format("readings of task '{}': {}", name(), counts().readings->columns));
  if (!logs_) return frame;
  const FrameCounts state = counts();
  if (was_away_.exchange(state.is_away) != state.is_away && !state.ended)
    log(LogLevel::kWarning, state.is_away ? state.why : "readings arrive again");
  return frame;
}

FrameCounts ReadingFeed::counts() const {
  FrameCounts counts = StoredFeed::counts();
  const std::lock_guard lock(windows_mutex_);
  counts.readings = windows_->counts();
  counts.readings->columns = columns_.describe();
  if (counts.is_away && counts.why == silence_ && source_.timeout == camera::kDefaultTimeout &&
      pace_.covers(std::chrono::steady_clock::now())) {
    counts.is_away = false;
    counts.why.clear();
  }
  return counts;
}

}  // namespace tideline
