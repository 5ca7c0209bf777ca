// One source of a task that runs: its way into the cluster, and the requests that it sends at its rate. And what it sends: the
// inputs of its model, read once for all tasks that use it.
//
// Thread-safe: deploy() may be called while stream() runs, which goes on with the new plan.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/api/embedded_node.h"
#include "control/tasks/fleet_events.h"
#include "control/tasks/frame_pipe.h"
#include "core/base/control.h"
#include "core/base/log.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "net/transport/transport.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "runtime/cascade/crop_feed.h"
#include "runtime/deploy/task_host.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/gating/gated_reference.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline::fleet {

// A late answer is worth counting; the same for all tasks, so that nodes order requests by their deadlines.
inline constexpr Nanos kGrace = std::chrono::seconds(5);

// What one model's sources send, in turn, and, to verify, what must come back.
struct ModelInputs {
  std::vector<std::vector<Tensor>> values;
  std::vector<GatedAnswer> references;
  std::map<std::string, std::vector<GatedAnswer>> variant_references;  // the same, by variant
  DType narrowest = DType::kUndefined;
  const LoadedModel* loaded = nullptr;        // must outlive this
  std::shared_ptr<EventPublisher> publisher;  // null: no events
  std::shared_ptr<FramePipe> frames;          // of a model whose frames come on standard input; `values` are what they are like
  std::shared_ptr<FrameFeed> kept_frames;     // the same, each kept until it has its result
  std::string left_out;                       // for people: which files of its folder are not sent, and why; empty: all are
  bool other_engine = false;                  // as compare() takes it
  std::shared_ptr<const PrivateParts> private_parts = nullptr;  // as FleetModel has them
  // Whether that is the answer to request `number` by the exit that it names, or, for a codec that loses something, as near to it
  // as `tolerance` of its largest number; true without references.
  bool is_answer(std::uint64_t number, const RunAnswer& answer, double tolerance = 0) const;
};
// A damaged file is left out as long as there are others. kInvalidArgument to verify what comes on standard input.
Result<ModelInputs> read_inputs(const FleetModel& model, const LoadedModel& loaded, bool verify, const Control& control);

// What the requests on one route of a task have of its nodes and links, as the plan reserves it; of a periodic task no more than
// a quarter over what its rate needs. Nothing where the plan reserves nothing: it must be of the queueing model.
NodeShares shares_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan, std::size_t task,
                     std::size_t route);

// When a source sends: sources of one fleet do not start in step.
struct SourceTiming {
  std::size_t number = 0;  // of all sources of a fleet
  Nanos duration{0};       // 0: until it is cancelled
  double times_rate = 1;   // of the rate that the task has said
  bool periodic = true;    // or at random
  // Each source sends a little more rarely than it has said, by a part of its own, so that no two keep in step: clocks of cameras
  // do not either. Otherwise whether two meet, always or never, is decided by the milliseconds in which they began.
  bool drifts = false;
  std::uint32_t in_flight_max = limits::kFleetInFlightMax;
};
// The limit on one source's requests in flight: enough to keep the workers of the fleet's largest node busy.
std::uint32_t in_flight_max_of(const Fleet& fleet, const FleetProfiles& profiles);
struct SourcePace {
  double rate_hz = 0;
  Millis late_start{0};
  std::function<Millis()> gap;  // from one request to the next, at random; empty: 1 / rate_hz
  std::uint32_t in_flight = 1;  // at most under way at once
};
SourcePace pace_of(const FleetTask& task, std::size_t source, const SourceTiming& timing);
// What becomes of requests; called from several threads at once.
struct RequestSink {
  std::function<void(Millis latency, const RunAnswer& answer, bool is_right)> answered;
  std::function<void(const Error& error)> failed;
  std::function<void(std::uint64_t count)> dropped;
  // For the bytes of tiles and strips, which no stage reports; may be empty.
  std::function<void(const TilingDetails& tiling)> sent_tiles = {};
  // An attempt has failed, and its window has returned to the queue. Empty: the request fails instead.
  std::function<void(const Error& error)> retried = {};
  // A frame within the task's guarantee was dropped; may be empty.
  std::function<void()> fell_short = {};
};

class TaskSource : public std::enable_shared_from_this<TaskSource> {
 public:
  // `loaded`, `inputs` and `transport` must outlive it. `feed`: null when the task sends its model's input in turn. `fails_over`:
  // a request whose route fails waits for the next deploy(), and is retried. `crops`: of a task with `then`. `tile_pool`: of all
  // tasks with `work_stealing`.
  TaskSource(FleetTask task, std::size_t source, const LoadedModel& loaded, const ModelInputs& inputs,
             std::shared_ptr<FrameFeed> feed, Transport& transport, bool fails_over, std::shared_ptr<CropFeed> crops = nullptr,
             std::shared_ptr<TilePool> tile_pool = nullptr, std::shared_ptr<LossCheck> loss_check = nullptr,
             std::function<void()> on_shortfall = {}, TaskAccount account = {});

  // TaskHost::apply() for these plans. The source decides whether frames may be dropped, which more of them may while
  // `is_lowered`, when less than its rate is guaranteed. `cluster`: with addresses that work from here.
  Status deploy(std::vector<PlanRoute> plans, DispatchTerms terms, bool is_lowered, const Cluster& cluster,
                const CancelToken& cancel);
  TaskHost& host() { return host_; }

  // Sends from `start` on until the duration is over or the pipeline is stopped; `cancel` ends the requests in flight. A pipeline
  // for frames that arrive by HTTP ends only when it is stopped. REQUIRES: deploy(); a shared pointer owns this.
  Result<std::shared_ptr<Pipeline>> stream(ThreadPool& pool, SteadyTime start, const SourceTiming& timing, RequestSink sink,
                                           const CancelToken& cancel);

  // Of a task in tiles.
  StealCounts tile_counts() const;

 private:
  std::shared_ptr<Source> make_source(SteadyTime start, const SourceTiming& timing, const SourcePace& pace) const;
  bool may_drop(bool is_lowered) const;
  std::optional<cascade::Cascade> second_model(ThreadPool& pool) const;
  // Null unless the model has state and the feed is a queue.
  std::shared_ptr<RecurrentStates> kept_states() const;
  // Publishes the event of a request, and counts it.
  void report(Completion& done, const RequestSink& sink) const;

  const FleetTask task_;
  const std::size_t source_;
  const ModelInputs& inputs_;
  const std::shared_ptr<FrameFeed> feed_;
  const std::shared_ptr<CropFeed> crops_;
  Transport& transport_;
  const Result<std::unique_ptr<EmbeddedNode>> embedded_;  // runs the exits and caches of private crops; null without them
  TaskHost host_;
  EventSource events_;  // the first deploy() sets its source
  mutable Mutex mutex_;
  std::shared_ptr<const Cluster> cluster_ TIDELINE_GUARDED_BY(mutex_);  // as this source sees it
  mutable StealCounts tile_counts_ TIDELINE_GUARDED_BY(mutex_);
  mutable LogLimit loss_log_;
};

// What answers took of links and nodes, in bytes and milliseconds, is told to `add` by the index of link or node.
void add_use(const Cluster& cluster, const RunAnswer& answer,
             const std::function<void(bool is_link, std::size_t index, double amount)>& add);

}  // namespace tideline::fleet
