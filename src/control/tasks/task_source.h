// One source of a task that runs: its way into the cluster, and the requests that it sends at its rate. And what it sends: the
// inputs of its model, read once for all tasks that use it.
//
// Thread-safe: deploy() may be called while stream() runs, which goes on with the new plan.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "control/tasks/answer_teller.h"
#include "control/tasks/frame_pipe.h"
#include "control/tasks/send_pool.h"
#include "control/tasks/turnstile.h"
#include "core/base/control.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "net/transport/transport.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "runtime/gating/gated_reference.h"
#include "runtime/gating/gated_requests.h"

namespace tideline::fleet {

// A late answer is worth counting; the same for all tasks, so that nodes order requests by their deadlines.
inline constexpr Nanos kGrace = std::chrono::seconds(5);

// What one model's sources send, in turn, and, to verify, what must come back.
struct ModelInputs {
  std::vector<std::vector<Tensor>> values;
  std::vector<GatedAnswer> references;
  DType narrowest = DType::kUndefined;
  const LoadedModel* loaded = nullptr;   // must outlive this
  std::shared_ptr<AnswerTeller> teller;  // hears of every answer; null: nobody asked for them
  std::shared_ptr<FramePipe> frames;     // of a model whose frames come on standard input; `values` are what they are like
  std::string left_out;                  // for people: which files of its folder are not sent, and why; empty: all are
  // Whether that is the answer to request `number` by the exit that it names, or, for a codec that loses something, as near to it
  // as `tolerance` of its largest number; true without references.
  bool is_answer(std::uint64_t number, const RunAnswer& answer, double tolerance = 0) const;
};
// A damaged file is left out as long as there are others. kInvalidArgument to verify what comes on standard input.
Result<ModelInputs> read_inputs(const FleetModel& model, const LoadedModel& loaded, bool verify, const Control& control);

// What requests of one source of a task have of the nodes on their way, as the plan reserves it: of the gateway's engine and its
// uplink its share, of a periodic task no more than a quarter over what its rate needs, of the cloud a quarter more than the
// mean, of the link to the gateway the part that the task's data are of all. Nothing where the plan reserves nothing: it must be
// of the queueing model.
NodeShares shares_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan, std::size_t task,
                     std::size_t source);

// When a source sends: sources of one fleet do not start in step.
struct SourceTiming {
  std::size_t number = 0;  // of all sources of a fleet
  Nanos duration{0};       // 0: until it is cancelled
  double times_rate = 1;   // of the rate that the task has said
  bool periodic = true;    // or at random
  // Each source sends a little more rarely than it has said, by a part of its own, so that no two keep in step: clocks of cameras
  // do not either. Otherwise whether two meet, always or never, is decided by the milliseconds in which they began.
  bool drifts = false;
};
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
};

class TaskSource : public std::enable_shared_from_this<TaskSource> {
 public:
  // `inputs` and `transport` must outlive it. `feed`: null when the task sends its model's input in turn. `cluster`: with
  // addresses that work from here.
  TaskSource(FleetTask task, std::size_t source, const ModelInputs& inputs, std::shared_ptr<FrameFeed> feed, Transport& transport,
             const Cluster& cluster);

  // Pushes and installs, and has a few answers so that connections are made and engines warm.
  Status deploy(const LoadedModel& loaded, const Plan& plan, const NodeShares& shares, const CancelToken& cancel);

  // Sends from then on until the duration is over, it is cancelled or the pool is told to stop; what is under way ends at once
  // when it is cancelled. A request that is due when no frame has come is none. kOverloaded when the system gives no thread to
  // send with. REQUIRES: a shared pointer owns this; the pool keeps it as long as it needs it.
  Result<std::shared_ptr<SendPool::Stream>> stream(SendPool& pool, SteadyTime start, const SourceTiming& timing, RequestSink sink,
                                                   const CancelToken& cancel);

  // What the model's gates have answered, by position in loaded.gates; empty: it has none, or answers are kept elsewhere.
  std::vector<GateCount> gates() const { return gates_ ? gates_->counts() : std::vector<GateCount>(); }

  // Sends these values now, on the calling thread, and tells the sink and the places for answers what has become of them: for
  // frames that have come by themselves. `request`: its number among those of the source, and when it arose.
  Result<RunAnswer> answer(const StreamFrame& request, const FedFrame& frame, const RequestSink& sink, const CancelToken& cancel);

 private:
  Status install(const LoadedModel& loaded, const Plan& plan, const NodeShares& shares, const CancelToken& cancel);
  Result<RunAnswer> ask(const std::vector<Tensor>& values, const CancelToken& cancel) const;
  // `is_read`: somebody here wants the answer, wherever it is kept. `turn`: the event is published after those of earlier
  // tickets; null: at once.
  Result<RunAnswer> answer(const StreamFrame& request, const std::vector<Tensor>& values, std::int64_t taken_ms, bool is_read,
                           const Turnstile::Ticket* turn, const RequestSink& sink, const CancelToken& cancel);
  // stream() of a feed whose frames somebody waits for.
  Result<std::shared_ptr<SendPool::Stream>> come_by_themselves(SendPool& pool, SteadyTime start, const SourceTiming& timing,
                                                               RequestSink sink, const CancelToken& cancel);
  // Sends one request, if there is a frame for it.
  void send(StreamFrame request, const RequestSink& sink, const CancelToken& cancel);
  void tell_dropped_frames(const RequestSink& sink);

  const FleetTask task_;
  const std::size_t source_;
  const ModelInputs& inputs_;
  const std::shared_ptr<FrameFeed> feed_;
  Cluster cluster_;  // as this source sees it
  std::unique_ptr<ClusterClient> client_;
  std::unique_ptr<GatedRequests> gates_;  // from the first deploy() on; null: nothing leaves early
  // Requests end in any order, and their events are published in the order of their frames.
  Turnstile publishing_;
  std::mutex taking_;  // a frame and its ticket are taken together
  std::mutex mutex_;
  std::uint64_t frames_dropped_ = 0;  // guarded by mutex_: those that the sink knows of
};

// What answers took of links and nodes, in bytes and milliseconds, is told to `add` by the index of link or node.
void add_use(const Cluster& cluster, const RunAnswer& answer,
             const std::function<void(bool is_link, std::size_t index, double amount)>& add);

}  // namespace tideline::fleet
