// Connects an EventPublisher with its AlarmStep.
#include <algorithm>
#include <cstring>
#include <utility>

#include "models/output/reason_output.h"
#include "runtime/alarms/alarm_step.h"
#include "runtime/alarms/reading_archive.h"
#include "runtime/events/event_publisher.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline {
namespace {

// Empty without a well-formed kFieldsOutput.
std::vector<alarms::FieldScore> field_scores(const ModelSignature& signature, const std::vector<Tensor>& outputs) {
  const std::size_t fields = signature.reason_fields.size(), column_bytes = kFieldsOutputRows * sizeof(float);
  const auto output = std::ranges::find_if(outputs, [&](const Tensor& each) {
    return each.spec.name == kFieldsOutput && each.spec.dtype == DType::kFloat32 &&
           (each.data.size() == fields * column_bytes || each.data.size() == 2 * fields * column_bytes);
  });
  if (output == outputs.end() || fields == 0 || signature.named_values.empty()) return {};
  const std::size_t count = output->data.size() / column_bytes;
  std::vector<float> numbers(kFieldsOutputRows * count);
  std::memcpy(numbers.data(), output->data.data(), output->data.size());
  const ValueSection& section = signature.named_values.front();
  std::vector<alarms::FieldScore> scores;
  for (std::size_t column = 0; column < count; ++column) {
    const auto row = [&](std::size_t index) -> double { return numbers[index * count + column]; };
    if (!(row(1) >= 0 && row(1) < kReasonCheckNames.size())) return {};
    const double score = row(0) * section.scale + section.offset;
    AlertReason reason{.field = signature.reason_fields[column % fields],
                       .check = std::string(kReasonCheckNames.at(static_cast<std::size_t>(row(1))))};
    if (section.is_alert(score)) {
      reason.value = to_float_digits(row(2));
      reason.low = to_float_digits(row(3));
      reason.high = to_float_digits(row(4));
    }
    if (column < fields || alarms::is_relation(reason)) scores.push_back({score, std::move(reason)});
  }
  return scores;
}

// Of an anomaly model's window, those that the previous window did not have. Empty for other models, and for a node's results.
std::vector<float> new_readings(const ModelSignature& signature, const InferRequest& request) {
  const std::size_t fields = signature.reason_fields.size(), count = fields * signature.window;
  if (count == 0 || !request.inputs || request.inputs->size() != 1 || request.frame.sequence == 0) return {};
  const std::span<const std::byte> window = request.inputs->front().data.span();
  if (window.size() != count * sizeof(float)) return {};
  std::vector<float> rows(request.frame.follows_gap ? count : std::min(count, fields * signature.hop));
  std::memcpy(rows.data(), window.last(rows.size() * sizeof(float)).data(), rows.size() * sizeof(float));
  return rows;
}

}  // namespace

Status EventPublisher::start_alarms() {
  std::map<std::string, EventSource> tasks;
  for (const answers::Route& route : options_.routes) tasks[route.task].sinks.push_back(sinks_.at(route.sink));
  for (auto& [task, source] : tasks) notice_routes_[task] = std::make_shared<const EventSource>(std::move(source));
  is_site_ = options_.is_site;
  alarms_ = std::make_shared<alarms::AlarmStep>([this](const answers::Event& notice) { route_notice(notice); },
                                                is_site_ ? store_ + ".alarms" : "");
  if (is_site_ && !publishes_for_node_) archive_ = std::make_shared<alarms::ReadingArchive>(options_.folder);
  if (!publishes_for_node_) return alarms_->start();
  alarms_->set_running({});
  // A node's sinks do not change, and most nodes have none.
  return sinks_.empty() ? Status() : alarms_->start();
}

void EventPublisher::expect(const EventSource& from, FrameFeed* feed) {
  {
    const std::lock_guard lock(mutex_);
    std::shared_ptr<const EventSource>& known = notice_routes_[from.task];
    if (!known || known->sinks != from.sinks || known->added_filters != from.added_filters)
      known = std::make_shared<const EventSource>(EventSource{.sinks = from.sinks, .added_filters = from.added_filters});
  }
  if (feed == nullptr) return;
  const auto on_unchecked = [step = std::weak_ptr(alarms_), task = from.task,
                             node = from.source](const series::UncheckedReading& reading) {
    if (const auto alive = step.lock()) alive->see_unchecked(task, node, reading);
  };
  alarms_->set_rules(from.task, feed->watch_sensors(on_unchecked));
  if (is_watched(from)) alarms_->expect(from.task, from.source, from.signature.window > 0);
}

bool EventPublisher::forget_sensor(const std::string& task, const std::optional<std::string>& sensor) {
  return alarms_->forget(task, sensor);
}

void EventPublisher::flush_readings() {
  if (archive_) archive_->flush();
}

bool EventPublisher::is_watched(const EventSource& from) const {
  // The callers of `serve` and of the library may pause as they like.
  if (from.signature.window > 0) return from.is_camera || is_site_;
  const std::shared_lock reading(outlet_mutex_);
  return from.is_camera && std::ranges::any_of(sinks_of(from.task, from.sinks), &answers::AnswerSink::notifies);
}

void EventPublisher::route_result(answers::Event& event, const EventSource& from, const InferRequest& request,
                                  const InferResponse& response) {
  const ModelSignature& signature = from.signature;
  const bool is_live = is_watched(from) && (signature.window > 0 || !event.position_ms);
  if (is_live) expect(from, nullptr);
  const std::uint32_t window_results = signature.window == 0 ? 0 : 1 + (signature.window - 1) / signature.hop;
  const std::vector<float> rows = archive_ ? new_readings(signature, request) : std::vector<float>();
  alarms_->see(event,
               {.scoring = {signature.named_values, window_results, field_scores(signature, response.outputs), signature.model},
                .is_watched = is_live,
                .sequence = request.frame.sequence},
               [&](const answers::Event& seen) {
                 // First, so that whatever a person has seen can be accepted.
                 if (!rows.empty()) archive_->add(seen, signature.reason_fields, rows, request.frame.follows_gap);
                 route(seen, from.sinks, &from);
               });
}

void EventPublisher::route_notice(const answers::Event& notice) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const EventSource> from = notice_routes_[notice.task];
  lock.unlock();
  if (from) route(notice, from->sinks, from.get());
  if (watcher_) watcher_->see_sensor(notice, {});
}

}  // namespace tideline
