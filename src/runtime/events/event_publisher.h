// EventPublisher: turns responses into events and hands them to sinks (docs/formats/events.md). Runs, fleets and nodes all use
// it. Thread-safe; only open(), reconfigure() and finish() wait for a sink.
//
//   TIDELINE_TRY(const auto publisher, EventPublisher::open(sinks, "run.answers"));
//   const EventSource door{.task = "door", .source = "cam1", .signature = signature_of(loaded), .sinks = sinks};
//   publisher->publish(door, completion);
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <string>
#include <tuple>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "runtime/events/make_event.h"
#include "runtime/sinks/outlet.h"
#include "runtime/tracking/tracking_step.h"

namespace tideline {

struct Completion;
class FrameFeed;
namespace alarms {
class AlarmStep;
class ReadingArchive;
}  // namespace alarms

// A warning for each of a filter's classes that is no label of the model: it would drop every event in silence.
std::vector<std::string> unknown_classes(const std::string& sink, const std::vector<std::string>& classes,
                                         const std::vector<std::string>& labels);

// Samples events whether or not they have a sink, as the dashboard does. Called by many threads at once.
class EventWatcher {
 public:
  virtual ~EventWatcher() = default;
  // Called for every result, so it must be cheap.
  virtual bool wants(const std::string& task, const std::string& source) = 0;
  // Whether wants() may say yes at present.
  virtual bool is_watching() const { return true; }
  virtual void see(answers::Event event) = 0;
  // Every result that has named values or comes from a named sensor, whatever wants() says, and the notices of
  // alarms. Must be cheap.
  virtual void see_sensor(const answers::Event& /*event*/, const std::vector<ValueSection>& /*values*/) {}

  // Whether to call see_visit(). It is called only for tasks with zones, or with a sink that wants visits; the
  // cameras of these that this process reads then supply full-size images all the time.
  virtual bool wants_visits() const { return false; }
  // Whether that holds for every camera: the visits of one without zones are those of its whole frame. It must not change.
  virtual bool wants_all_visits() const { return false; }
  // The enter and the leave of every visit (event.visit), in order for each source, whatever the sinks' filters.
  // event.picture is the best frame so far, and null where no image reaches this process. Must not block or call the publisher.
  virtual void see_visit(const answers::Event& /*event*/) {}
};

class EventPublisher {
 public:
  // `store`, `options`: see Outlet::open(). `watcher` may be null.
  static Result<std::unique_ptr<EventPublisher>> open(std::vector<answers::AnswerSink> sinks, const std::string& store,
                                                      const answers::OutletOptions& options = {},
                                                      std::shared_ptr<EventWatcher> watcher = nullptr);

  ~EventPublisher();
  EventPublisher(const EventPublisher&) = delete;
  EventPublisher& operator=(const EventPublisher&) = delete;

  // Not while reconfigure() runs.
  const std::vector<answers::AnswerSink>& sinks() const { return sinks_; }

  using SinksByTask = std::map<std::string, std::vector<answers::AnswerSink>>;
  // Changes the sinks while events are published. The events of `tasks` go to the given sinks from now on, whatever their
  // EventSource says. Only the sinks that change are closed or opened; events wait in memory meanwhile, and counters and
  // sequence numbers continue. After an error, as of open(), the previous sinks are in use. Not concurrently with itself or
  // finish(). `may_send` and `owed_leaves` stay those of open(). For queued events see backlog.h.
  Status reconfigure(std::vector<answers::AnswerSink> sinks, answers::OutletOptions options, const SinksByTask& tasks);
  // Undoes reconfigure() for a task name that is used anew.
  void forget_task(const std::string& task);
  // See AlarmStep::forget().
  bool forget_sensor(const std::string& task, const std::optional<std::string>& sensor);
  // Writes the readings of all results so far to the site's ReadingArchive.
  void flush_readings();
  // The zones of these tasks from now on, whatever their EventSource says. Tracks and visits continue.
  void set_zones(std::map<std::string, std::vector<Zone>> tasks);
  // See TrackingStep::set_running().
  void set_running(std::set<std::string> tasks);
  // A source has started, so the alarms of its task go to its sinks even before its first result. `feed`: if this process has
  // it, for dead fields and the rules of silence; may be null.
  void expect(const EventSource& from, FrameFeed* feed);

  // Whether the events of a source with these sinks may need full-size images at present.
  bool wants_pictures(const std::vector<answers::AnswerSink>& sinks) const;
  // The same for the watcher's snapshots of visits. `sinks`, `has_zones`: as the task began.
  bool wants_snapshots(const std::string& task, const std::vector<answers::AnswerSink>& sinks, bool has_zones) const;

  // For SourceOptions::must_wait: whether a sink of that source is about to drop events. It logs a long wait. This must outlive
  // it.
  std::function<bool()> wait_rule(const EventSource& from) const;

  // To those of its sinks that are in from.sinks. REQUIRES: done.response.
  void publish(const EventSource& from, const Completion& done);
  // The same without a pipeline; see make_event(). `stored_id`: of a result that a node's store keeps until it is acknowledged,
  // and otherwise sends again; empty: the event gets a new id.
  void publish(const EventSource& from, const InferRequest& request, const InferResponse& response, Millis latency,
               const std::string& stored_id = {});

  // See Outlet::publish_to_all(). False while the sinks are opened again: try later.
  bool publish_to_all(const answers::Event& event);
  // Of all sensors and cameras.
  std::size_t standing_alarms() const;

  // One entry for each sink, then one for each orphan spool.
  std::vector<answers::SinkStatus> sink_statuses() const;
  // A sequence number that covers every publish() that has returned.
  std::uint64_t published() const;
  // For every sink, all events up to this sequence number are delivered, committed to a spool, filtered out or counted as lost.
  // A stored result may be released once secured() reaches the published() that was read after its publish().
  std::uint64_t secured() const;
  // The same for a process whose spools end with it: only delivery counts, and only to the sinks of that task.
  answers::DeliveryProgress progress_of(const std::string& task) const;

  // Lines for the log since the last call: those of the Outlet, and classes in filters that the model does not know.
  std::vector<std::string> take_news();
  // Ends all visits, closes the Outlet and returns a line for each sink: "answers.jsonl: 240 delivered".
  std::vector<std::string> finish() const;

 private:
  EventPublisher() = default;
  Status start_alarms();
  // Whether its silence is an alarm.
  bool is_watched(const EventSource& from) const;
  // Adds the alarms of its source to the event, and routes it.
  void route_result(answers::Event& event, const EventSource& from, const InferRequest& request, const InferResponse& response);
  void route_notice(const answers::Event& notice);
  void check_classes(std::size_t sink, const EventSource& from);
  bool watches_visits() const { return watcher_ && watcher_->wants_visits(); }
  bool watches_all_visits() const { return watches_visits() && watcher_->wants_all_visits(); }
  // What the tracking step needs for the next event of a source.
  struct Tracking {
    bool is_needed = false;
    bool is_watched = false;
    std::vector<Zone> zones;
    std::vector<answers::AnswerSink> sinks;  // that want visits
  };
  Tracking tracking_of(const EventSource& from) const;
  void watch_visit(const answers::Event& event, bool has_sinks);
  // To the task's present sinks, of a visit to `own`, or to `held_`. `from`: to check the classes of filters; may be null.
  void route(const answers::Event& event, const std::vector<answers::AnswerSink>& own, const EventSource* from);
  // These three require outlet_mutex_. The first serves EventSource::added_filters.
  void route_filtered(const answers::Event& event, const std::vector<answers::AnswerSink>& own, const EventSource* from);
  const std::vector<answers::AnswerSink>& sinks_of(const std::string& task, const std::vector<answers::AnswerSink>& own) const;
  std::vector<answers::SinkStatus> with_earlier_counts(std::vector<answers::SinkStatus> statuses) const;
  // Events are held from now on.
  answers::Backlog close_outlet(const answers::Routing& next);
  // Publishes the held events.
  void use_outlet(std::unique_ptr<answers::Outlet> outlet, std::vector<answers::AnswerSink> sinks, const SinksByTask& tasks);

  struct HeldEvent {
    answers::Event event;
    std::vector<answers::AnswerSink> sinks;  // of its source
  };

  std::string store_;
  bool is_site_ = false;
  bool publishes_for_node_ = false;
  answers::OutletOptions options_;
  mutable std::shared_mutex outlet_mutex_;
  // Guarded by outlet_mutex_:
  std::vector<answers::AnswerSink> sinks_;
  std::unique_ptr<answers::Outlet> outlet_;  // null while the sinks are opened again
  SinksByTask task_sinks_;
  std::map<std::string, std::vector<Zone>> task_zones_;
  std::map<std::string, answers::SinkStatus> earlier_;  // of closed outlets, by id
  // The outlet's sequence numbers follow this one, which stands for the events that were held. Those have the outlet's numbers up
  // to `held_end_`.
  std::uint64_t base_ = 0;
  std::uint64_t held_end_ = 0;
  std::uint64_t secured_before_ = 0;  // secured() until they are secured

  std::shared_ptr<EventWatcher> watcher_;
  std::string run_;  // distinguishes the ids of this start from those of others
  std::atomic<std::uint64_t> events_ = 0;
  std::atomic<std::uint64_t> unpublished_events_ = 0;  // that have no sink, and are tracked for the watcher
  std::mutex mutex_;
  // Guarded by mutex_:
  std::set<std::tuple<std::size_t, std::string, std::string>> checked_;  // sink, task, model
  std::set<std::string> warned_;
  std::vector<std::string> notes_;
  std::vector<HeldEvent> held_;
  std::set<std::string> watched_visits_;                                     // that are open
  std::map<std::string, std::shared_ptr<const EventSource>> notice_routes_;  // by task; only their sinks and filters

  std::shared_ptr<alarms::ReadingArchive> archive_;  // of a coordinator
  std::shared_ptr<alarms::AlarmStep> alarms_;
  // The last member: its thread and its destructor publish.
  std::unique_ptr<tracking::TrackingStep> tracking_;
};

}  // namespace tideline
