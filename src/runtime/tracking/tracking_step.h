// TrackingStep: the step between an event and its sinks that keeps a Scene for each task and source, and sees to it that every
// enter gets its leave. It belongs to whoever owns the sinks, so it outlives plans, runners and reloads. Thread-safe.
//
//   step.see(event, zones, sinks);   // publishes enters and leaves
//   publish(event);                  // now with tracks and zones
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/units.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/zone.h"
#include "runtime/sinks/event.h"

namespace tideline::tracking {

class VisitJournal;

class TrackingStep {
 public:
  using Sinks = std::vector<answers::AnswerSink>;
  // The functions are called from any thread, and must not call the step.
  struct Host {
    // An enter or a leave, in order for each source. The sinks' filters are still to be applied. A sink may have been
    // closed; it has then had its leaves.
    std::function<void(const answers::Event&, const Sinks&)> publish;
    // As in Outlet.
    std::function<std::uint64_t()> published;
    std::function<std::uint64_t()> secured;
    // The same events once for each visit, whatever sinks come and go. `has_sinks`: its source has some that want visits.
    std::function<void(const answers::Event&, bool has_sinks)> watch = {};
    bool watches_all = false;  // also the visits of the whole frame that no sink wants
  };
  // `store`: as for Outlet::open(); open visits are kept in STORE.visits. Empty: they are not kept.
  TrackingStep(Host host, const std::string& store);
  // Calls stop().
  ~TrackingStep();
  TrackingStep(const TrackingStep&) = delete;
  TrackingStep& operator=(const TrackingStep&) = delete;

  // Publishes the leaves of visits that a crash has left open, to those of `sinks` that had their enters. Call it once, first.
  void recover(const Sinks& sinks);

  // `sinks`: those of the event's source that want visits. An event without the boxes of one image, and a stored result that was
  // seen before, stay as they are. Throws std::system_error when the system has no thread.
  void see(answers::Event& event, const std::vector<Zone>& zones, const Sinks& sinks,
           SteadyTime now = std::chrono::steady_clock::now());
  // For an edit of the sinks; see() does the same when its `sinks` change. A destination that no longer wants an open visit gets
  // its leave, and one that now wants it gets its enter. `tasks`: their new sinks; other tasks keep those that are in `all`.
  // announce_closing() comes while the old sinks are open, and serves those that are not in `all`; set_sinks() comes afterwards.
  using SinksByTask = std::map<std::string, Sinks>;
  // Returns the ids of those leaves.
  std::set<std::string> announce_closing(const SinksByTask& tasks, const Sinks& all);
  void set_sinks(const SinksByTask& tasks, const Sinks& all);
  // The tasks that can still have results. The visits of others end as soon as their last results have arrived.
  void set_running(std::set<std::string> tasks);
  // Ends the visits of silent sources, and updates the journal. The step's own thread calls this twice a second.
  void tick(SteadyTime now = std::chrono::steady_clock::now());

  // Ends all visits; later events stay as they are. Then close the sinks and call tick(), which empties the journal.
  void stop();

 private:
  struct Source;
  using SourceKey = std::pair<std::string, std::string>;  // task and source
  std::shared_ptr<Source> source_of(const answers::Event& event);
  void start_thread();
  void publish(const std::vector<answers::Event>& events, const Source& source);
  void add_to_journal(const answers::Event& enter, const Sinks& sinks);
  void for_each_source(const std::function<void(const std::string& task, Source&)>& visit);
  void change_sinks(Source& source, const Sinks& next);
  // Those of `sinks` that want the visit, at destinations where none of `others` does.
  Sinks sinks_only_in(const Sinks& sinks, const Sinks& others, const answers::Visit& visit) const;
  void note_leave(const answers::Event& leave);

  const Host host_;
  const std::string store_;
  const std::unique_ptr<VisitJournal> journal_;  // null without a store
  const CancelToken stopped_;
  std::mutex mutex_;  // taken after a source's
  // Guarded by mutex_:
  std::map<SourceKey, std::shared_ptr<Source>> sources_;
  std::optional<std::set<std::string>> running_;                  // none: all
  std::vector<std::pair<std::uint64_t, std::string>> unsecured_;  // leaves: published() after each, and its visit
  std::thread thread_;                                            // started by the first event
};

}  // namespace tideline::tracking
