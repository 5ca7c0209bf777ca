#include "runtime/events/event_publisher.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "models/model/trackable.h"
#include "models/output/class_advice.h"
#include "runtime/alarms/alarm_step.h"
#include "runtime/pipeline/pipeline.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/sink_summary.h"

namespace tideline {

std::vector<std::string> unknown_classes(const std::string& sink, const std::vector<std::string>& classes,
                                         const std::vector<std::string>& labels) {
  std::vector<std::string> notes;
  const std::vector<std::string_view> known(labels.begin(), labels.end());
  for (const std::string& name : classes) {
    // Boxes of text have no label.
    if (is_digits(name) || (known.empty() && name == "text") || std::ranges::count(known, name) > 0) continue;
    notes.push_back(fmt::format("the sink {} filters on the class '{}', which is not a label of the model{}", sink,
                                printable(name), instead_of_class(name, known)));
  }
  return notes;
}

Result<std::unique_ptr<EventPublisher>> EventPublisher::open(std::vector<answers::AnswerSink> sinks, const std::string& store,
                                                             const answers::OutletOptions& options,
                                                             std::shared_ptr<EventWatcher> watcher) {
  std::unique_ptr<EventPublisher> publisher(new EventPublisher);
  TIDELINE_TRY(publisher->outlet_, answers::Outlet::open(sinks, store, options));
  publisher->sinks_ = std::move(sinks);
  publisher->store_ = store;
  publisher->publishes_for_node_ = !options.node.empty();
  publisher->options_ = options;
  publisher->watcher_ = std::move(watcher);
  publisher->run_ = fmt::format("{:x}", wall_ms());
  EventPublisher* const self = publisher.get();
  tracking::TrackingStep::Host host{
      .publish = [self](const answers::Event& event, const auto& wanted) { self->route(event, wanted, nullptr); },
      .published = [self] { return self->published(); },
      .secured = [self] { return self->secured(); },
      .watch = [self](const answers::Event& event, bool has_sinks) { self->watch_visit(event, has_sinks); },
      .watches_all = self->watches_all_visits()};
  publisher->tracking_ = std::make_unique<tracking::TrackingStep>(std::move(host), options.is_site ? store : "");
  publisher->tracking_->recover(publisher->sinks_);
  TIDELINE_CHECK_OK(publisher->start_alarms());
  return publisher;
}

EventPublisher::~EventPublisher() {
  if (alarms_) guarded("saving alarms", [this] { alarms_->stop(); });
}

void EventPublisher::set_running(std::set<std::string> tasks) {
  alarms_->set_running(tasks);
  tracking_->set_running(std::move(tasks));
}

bool EventPublisher::wants_pictures(const std::vector<answers::AnswerSink>& sinks) const {
  return (watcher_ && watcher_->is_watching()) || std::ranges::any_of(sinks, &answers::AnswerSink::wants_pictures);
}

bool EventPublisher::wants_snapshots(const std::string& task, const std::vector<answers::AnswerSink>& sinks,
                                     bool has_zones) const {
  if (!watches_visits()) return false;
  if (watches_all_visits()) return true;
  const std::shared_lock reading(outlet_mutex_);
  const auto edited = task_zones_.find(task);
  return (edited == task_zones_.end() ? has_zones : !edited->second.empty()) ||
         std::ranges::any_of(sinks_of(task, sinks), &answers::AnswerSink::wants_visits);
}

std::function<bool()> EventPublisher::wait_rule(const EventSource& from) const {
  constexpr std::chrono::seconds kWaitLoggedAfter{10};
  return [this, task = from.task, own = from.sinks, log_at = std::optional<SteadyTime>(), kWaitLoggedAfter]() mutable {
    const std::shared_lock reading(outlet_mutex_);
    if (!outlet_) return true;
    const std::string sink = outlet_->awaited_sink(sinks_of(task, own));
    if (sink.empty()) {
      log_at.reset();
    } else if (!log_at) {
      log_at = deadline_in(kWaitLoggedAfter);
    } else if (std::chrono::steady_clock::now() > *log_at) {
      log_at = SteadyTime::max();
      log(LogLevel::kWarning, fmt::format("the input of '{}' waits, because {} accepts no events", task, sink));
    }
    return !sink.empty();
  };
}

void EventPublisher::publish(const EventSource& from, const Completion& done) {
  publish(from, done.request, *done.response, done.latency());
}

void EventPublisher::publish(const EventSource& from, const InferRequest& request, const InferResponse& response, Millis latency,
                             const std::string& stored_id) {
  // A result that another node keeps has no outputs here to show.
  const bool is_watched = watcher_ && !response.outputs.empty() && watcher_->wants(from.task, from.source);
  const Tracking tracking = response.outputs.empty() ? Tracking() : tracking_of(from);
  const bool is_sensor =
      watcher_ && !response.outputs.empty() && !(from.signature.named_values.empty() && request.frame.source.empty());
  if (!is_watched && !is_sensor && !tracking.is_needed && from.sinks.empty()) return;
  const bool with_picture =
      is_watched || tracking.is_watched || std::ranges::any_of(from.sinks, &answers::AnswerSink::wants_pictures);
  // Events that only the watcher sees leave no gaps in the ids.
  std::string id = request.frame.id.empty() ? stored_id : request.frame.id;
  if (id.empty() && !from.sinks.empty()) id = fmt::format("{}-{:x}", run_, events_++);
  if (id.empty() && tracking.is_needed) id = fmt::format("{}-w{:x}", run_, unpublished_events_++);
  answers::Event event = make_event(from, request, response, latency, std::move(id), with_picture);
  event.has_upstream_copy = !(stored_id.empty() && request.frame.id.empty()) && !publishes_for_node_;
  event.is_tracked = tracking.is_needed;
  if (tracking.is_needed) tracking_->see(event, tracking.zones, tracking.sinks);
  route_result(event, from, request, response);
  if (is_sensor) watcher_->see_sensor(event, from.signature.named_values);
  if (is_watched) watcher_->see(std::move(event));
}

bool EventPublisher::publish_to_all(const answers::Event& event) {
  const std::shared_lock reading(outlet_mutex_);
  if (outlet_) outlet_->publish_to_all(event);
  return outlet_ != nullptr;
}

std::size_t EventPublisher::standing_alarms() const { return alarms_ ? alarms_->standing_count() : 0; }

void EventPublisher::route(const answers::Event& event, const std::vector<answers::AnswerSink>& own, const EventSource* from) {
  const std::shared_lock reading(outlet_mutex_);
  if (outlet_) {
    const std::vector<answers::AnswerSink>& wanted = event.visit ? own : sinks_of(event.task, own);
    for (std::size_t i = 0; i < sinks_.size(); ++i) {
      if (std::ranges::find(wanted, sinks_[i]) == wanted.end()) continue;
      // On a node, `visits` may have come from a task's added filter, which is unknown when a crash is recovered.
      if (event.visit && !sinks_[i].wants_visits() && !publishes_for_node_) continue;
      if (from != nullptr && !event.is_notice) check_classes(i, *from);
      outlet_->publish(i, event);
    }
    if (publishes_for_node_) route_filtered(event, own, from);
  } else if (!own.empty()) {
    const std::lock_guard lock(mutex_);
    held_.push_back({event, own});
  }
}

void EventPublisher::route_filtered(const answers::Event& event, const std::vector<answers::AnswerSink>& own,
                                    const EventSource* from) {
  for (std::size_t k = 0; k < own.size(); ++k) {
    if (std::ranges::count(sinks_, own[k]) > 0) continue;
    answers::AnswerSink plain = own[k];
    plain.filter = {};
    const auto sink = static_cast<std::size_t>(std::ranges::find(sinks_, plain) - sinks_.begin());
    // Visits come without their source, and their filters work without state.
    auto passed = from != nullptr ? from->added_filters[k]->pass(event)
                                  : answers::EventFilter(own[k].filter, own[k].notifies()).pass(event);
    if (!passed || sink == sinks_.size()) continue;
    passed->is_filtered = true;
    outlet_->publish(sink, std::move(*passed));
  }
}

EventPublisher::Tracking EventPublisher::tracking_of(const EventSource& from) const {
  Tracking tracking;
  if (!why_untrackable(from.signature.input, from.signature.steps).empty()) return tracking;
  const std::shared_lock reading(outlet_mutex_);
  const auto edited = task_zones_.find(from.task);
  tracking.zones = edited == task_zones_.end() ? from.zones : edited->second;
  const std::vector<answers::AnswerSink>& sinks = sinks_of(from.task, from.sinks);
  // The files of a run and the requests of `serve` are separate images, unless zones or `visits` say otherwise.
  const bool is_scene = from.is_camera || is_site_ || !tracking.zones.empty() ||
                        std::ranges::any_of(sinks, [](const answers::AnswerSink& sink) { return sink.filter.visits; });
  if (is_scene) std::ranges::copy_if(sinks, std::back_inserter(tracking.sinks), &answers::AnswerSink::wants_visits);
  const bool has_visits = !tracking.zones.empty() || !tracking.sinks.empty() || (from.is_camera && watches_all_visits());
  tracking.is_watched = has_visits && watches_visits();
  tracking.is_needed = has_visits || (from.is_camera && !from.sinks.empty());
  return tracking;
}

void EventPublisher::watch_visit(const answers::Event& event, bool has_sinks) {
  if (!watches_visits()) return;
  const answers::Visit& visit = *event.visit;
  const bool is_wanted = visit.zone != kWholeFrameZone || has_sinks || watches_all_visits();
  std::unique_lock lock(mutex_);
  const bool is_watched = visit.type == answers::Visit::Type::kEnter
                              ? is_wanted && watched_visits_.insert(visit.id).second
                              : watched_visits_.erase(visit.id) > 0 || visit.reason == "crash";
  lock.unlock();
  if (is_watched) watcher_->see_visit(event);
}

void EventPublisher::check_classes(std::size_t sink, const EventSource& from) {
  const std::vector<std::string>& classes = sinks_[sink].filter.classes;
  if (classes.empty()) return;
  // A fleet's sinks serve cameras and sensors alike. Its loader has compared their classes with the thresholds of all models.
  if (options_.is_site && !publishes_for_node_ && from.signature.labels.empty()) return;
  const std::lock_guard lock(mutex_);
  if (!checked_.emplace(sink, from.task, from.signature.model).second) return;
  for (std::string& note : unknown_classes(answers::sink_name(sinks_[sink]), classes, class_names(from.signature)))
    if (warned_.insert(note).second) notes_.push_back(std::move(note));
}

const std::vector<answers::AnswerSink>& EventPublisher::sinks_of(const std::string& task,
                                                                 const std::vector<answers::AnswerSink>& own) const {
  const auto found = task_sinks_.find(task);
  return found == task_sinks_.end() || own.empty() ? own : found->second;
}

std::vector<answers::SinkStatus> EventPublisher::with_earlier_counts(std::vector<answers::SinkStatus> statuses) const {
  for (answers::SinkStatus& sink : statuses) {
    const auto earlier = earlier_.find(sink.id);
    if (earlier == earlier_.end()) continue;
    sink.delivered += earlier->second.delivered;
    sink.lost += earlier->second.lost;
    if (sink.last_error.empty()) sink.last_error = earlier->second.last_error;
  }
  return statuses;
}

std::vector<answers::SinkStatus> EventPublisher::sink_statuses() const {
  const std::shared_lock reading(outlet_mutex_);
  return outlet_ ? with_earlier_counts(outlet_->sink_statuses()) : std::vector<answers::SinkStatus>();
}

std::uint64_t EventPublisher::published() const {
  const std::shared_lock reading(outlet_mutex_);
  return base_ + (outlet_ ? outlet_->published() : 0);
}

std::uint64_t EventPublisher::secured() const {
  const std::shared_lock reading(outlet_mutex_);
  if (!outlet_) return secured_before_;
  const std::uint64_t mark = outlet_->secured();
  return mark >= held_end_ ? base_ + mark : secured_before_;
}

answers::DeliveryProgress EventPublisher::progress_of(const std::string& task) const {
  const std::shared_lock reading(outlet_mutex_);
  if (!outlet_) return {};
  answers::DeliveryProgress progress = outlet_->progress_of(task);
  const bool is_known = progress.delivered && *progress.delivered >= held_end_;
  progress.delivered = is_known ? std::optional(base_ + *progress.delivered) : std::nullopt;
  return progress;
}

std::vector<std::string> EventPublisher::take_news() {
  std::vector<std::string> news;
  {
    const std::lock_guard lock(mutex_);
    news.swap(notes_);
  }
  const std::shared_lock reading(outlet_mutex_);
  if (!outlet_) return news;
  for (std::string& line : outlet_->take_news()) news.push_back(std::move(line));
  return news;
}

std::vector<std::string> EventPublisher::finish() const {
  alarms_->stop();
  tracking_->stop();
  if (outlet_) outlet_->close();
  tracking_->tick();
  std::vector<std::string> lines;
  for (const answers::SinkStatus& sink : sink_statuses()) {
    if (sink.kind == "orphan") continue;  // the news name them
    lines.push_back(answers::summary_line(sink));
  }
  return lines;
}

}  // namespace tideline
