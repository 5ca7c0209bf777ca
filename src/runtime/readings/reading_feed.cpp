#include "runtime/readings/reading_feed.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/log.h"
#include "core/platform/wall_time.h"
#include "core/series/reading_parser.h"
#include "runtime/readings/field_topics.h"

namespace tideline {
namespace {

using SourceKind = series::ReadingSource::Kind;

QueueFeedOptions queue_options(const series::ReadingSource& source, const ReadingFeedOptions& options, std::string silence) {
  return {.drop = options.drop,
          .waiting_max = backlog_for(options.rate_hz),
          .can_block = source.kind == SourceKind::kFile || source.kind == SourceKind::kCommand,
          .is_paced = source.kind == SourceKind::kFile,
          .gap_max = camera::frame_gap_max(source.timeout, options.rate_hz),
          .silence = std::move(silence)};
}

series::WindowShape window_shape(const SignalSection& signal) {
  return {.length = signal.length, .hop = signal.hop, .context = signal.context, .channels = signal.fields};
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
  if (has_field_topics(source.topic)) {
    if (source.rules.on_invalid == series::OnInvalid::kRestart)
      return Error{ErrorCode::kInvalidArgument,
                   "no message of a topic for each field has all fields: set `invalid: join` or `invalid: repeat`"};
    if (source.rules.on_invalid == series::OnInvalid::kSkip) source.rules.on_invalid = series::OnInvalid::kJoin;
  }
  source.format.width = signal->fields;
  source.rules.rate_hz = signal->rate;
  source.rules.ranges.assign(signal->fields, {});
  for (std::size_t field = 0; field < signal->fields; ++field)
    if (const auto range = signal->range_of(field)) source.rules.ranges[field] = {range->min, range->max};
  return source;
}

series::ReadingArrival arriving_now(std::string_view sensor) {
  return {.sensor = sensor, .at = std::chrono::steady_clock::now(), .wall_ms = static_cast<double>(wall_ms())};
}

ReadingFeed::ReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                         std::string silence)
    : QueueFeed(queue_options(source, options, silence)),
      model_(model),
      format_(source.format),
      silence_(std::move(silence)),
      logs_(options.logs),
      clock_(source.format),
      windows_(window_shape(*model.signal), source.format.fields, source.rules,
               camera::frame_gap_max(source.timeout, options.rate_hz)) {}

bool ReadingFeed::add(const series::Reading& reading, const series::ReadingArrival& arrival) {
  const std::lock_guard in_order(order_);
  std::optional<Result<std::vector<Tensor>>> inputs;
  FedFrame frame;
  std::unique_lock lock(windows_mutex_);
  const bool is_taken = windows_.add(reading, arrival, [&](const std::string& sensor, const series::SampleWindow& window) {
    inputs = model_.with_window(window.values);
    frame.source = sensor;
    frame.sequence = window.sequence;
    frame.follows_gap = window.follows_gap;
  });
  if (!is_taken) {
    if (!arrival.is_retained) rejected("no reading is usable: " + windows_.counts().last_problem);
    return false;
  }
  const std::uint64_t sensors = windows_.counts().sensors;
  lock.unlock();
  alive();
  if (!inputs) return true;
  if (!*inputs) {
    push_bad(inputs->error().message);
    return true;
  }
  frame.values = std::move(**inputs);
  if (reading.time && reading.time->is_date && reading.time->ms > 0) frame.taken_ms = std::llround(reading.time->ms);
  set_sources(sensors);
  (void)push(std::move(frame), closed_);
  return true;
}

void ReadingFeed::parse_message(std::string_view payload, const series::ReadingFormat& format,
                                const series::ReadingArrival& arrival, const series::TakeReading& take) {
  const MutexLock lock(clock_mutex_);
  series::parse_message(payload, format, clock_, arrival, take);
}

Status ReadingFeed::parse_text(std::string_view text, std::string_view name, const series::ReadingArrival& arrival,
                               const series::TakeReading& take) {
  const MutexLock lock(clock_mutex_);
  const auto parsed = series::parse_readings(text, name, format_, clock_, arrival, take);
  return parsed ? Status() : parsed.error();
}

void ReadingFeed::interrupt(std::string why) {
  failed(std::move(why));
  const std::lock_guard lock(windows_mutex_);
  windows_.restart(true);
}

void ReadingFeed::finish(std::string why) {
  {
    const std::lock_guard lock(windows_mutex_);
    windows_.restart(false);
  }
  end(std::move(why));
}

std::optional<FedFrame> ReadingFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  std::call_once(started_, [this] { start(); });
  std::optional<FedFrame> frame = QueueFeed::wait(deadline, cancel);
  if (!logs_) return frame;
  const FrameCounts state = QueueFeed::counts();
  if (was_away_.exchange(state.is_away) != state.is_away && !state.ended)
    log(LogLevel::kWarning, state.is_away ? "[readings] " + state.why : "[readings] readings arrive again");
  return frame;
}

FrameCounts ReadingFeed::counts() const {
  FrameCounts counts = QueueFeed::counts();
  const std::lock_guard lock(windows_mutex_);
  counts.readings = windows_.counts();
  return counts;
}

}  // namespace tideline
