// TaskHost: builds the executors of one task, always in this order: second model, state, gates, dispatcher, routes.
//
// Thread-safe; one apply(), abort() or mark_lost() at a time, also while requests are running.
//
//   TaskHost host(loaded, transport, {});
//   TIDELINE_TRY(const DeployReport report, host.apply({PlanRoute{plan}}, cluster, control));
//   TIDELINE_TRY(const InferResponse response, host.open_stream()->run(request));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "runtime/cascade/cascade.h"
#include "runtime/deploy/model_executor.h"
#include "runtime/deploy/route_keeper.h"
#include "runtime/executors/stateful_executor.h"

namespace tideline {

struct TaskHostOptions {
  ModelExecutorOptions model = {};
  bool keeps_state = true;  // false: the state is an ordinary input and output, which each client carries
  // For an owner with several routes, or that calls apply() more than once. With `retries`, a request whose last route fails
  // waits for the next call.
  std::optional<dispatch::DispatchOptions> dispatch = {};
  // Runs on each planned route before requests do, so that connections are made and engines are warm.
  std::optional<InferRequest> warm_up = {};
};

// How the dispatcher uses the routes of a task.
struct DispatchTerms {
  dispatch::Contract contract = {};
  std::vector<dispatch::RouteTerms> routes = {};  // by route; those that are missing are planned, and wait for no lane
};

// The front of every task's chain, in this process or on a node: second model, then state. `signature`: of the first model.
std::shared_ptr<Executor> stream_over(std::shared_ptr<Executor> routes, std::vector<StateSlot> state,
                                      const ModelSignature& signature, std::optional<cascade::Cascade> second,
                                      std::shared_ptr<RecurrentStates> states);

class TaskHost {
 public:
  // `loaded` and `transport` must outlive it, and it must outlive the requests of its streams.
  TaskHost(const LoadedModel& loaded, Transport& transport, TaskHostOptions options);

  // Changes to these routes by the rules of dispatch::RouteSet. A standby that cannot be installed is left out, unless it is the
  // first route. `cluster` has the addresses to use.
  // REQUIRES: planned routes come first; there is one route unless TaskHostOptions::dispatch is set.
  Result<DeployReport> apply(const std::vector<ModelRoute>& routes, const Cluster& cluster, const Control& control,
                             DispatchTerms terms = {});
  // These two as in RouteKeeper.
  void abort(const std::vector<Plan>& working) { keeper_.abort(working); }
  void mark_lost() { keeper_.mark_lost(); }

  // For requests that share one recurrent state. `second` runs on the boxes of each result. REQUIRES: apply().
  std::shared_ptr<Executor> open_stream(std::optional<cascade::Cascade> second = {},
                                        std::shared_ptr<RecurrentStates> states = nullptr) const;
  // This task as the second model of another. REQUIRES: apply().
  cascade::SecondModel as_second() const;

  // Of the first route. REQUIRES: there is one.
  std::shared_ptr<ModelExecutor> model() const;
  // REQUIRES: TaskHostOptions::dispatch.
  const dispatch::DispatchExecutor& dispatcher() const { return *dispatcher_; }
  // A route has failed, and needs apply(). REQUIRES: the same.
  bool has_lost_route() const;
  bool takes_pixels() const;
  // What the gates have done on all routes so far, by position in loaded.gates.
  std::vector<GateCount> gates() const;
  std::vector<std::string> notes() const;

 private:
  class Gated;
  using Routes = std::vector<RouteSession>;

  Result<DeployReport> deploy(const dispatch::RouteAction& action, RouteSession& session, const ModelRoute& route,
                              const Cluster& cluster, const Control& control);
  // `timeout_max`: of a task with a second route, for which a slow one is no error.
  Status warm_up(ModelExecutor& model, std::optional<Millis> timeout_max, const CancelToken& cancel) const;
  // Requests take these routes from now on. The gate counts of the others are kept.
  void adopt(std::map<std::size_t, RouteSession>& offered);
  // Of the route with that RunAnswer::plan, or else of the latest first route.
  std::shared_ptr<GateTally> tally_of(std::uint32_t plan) const;

  const LoadedModel& loaded_;
  Transport& transport_;
  TaskHostOptions options_;
  const std::shared_ptr<dispatch::DispatchExecutor> dispatcher_;  // null: there is one route, which never changes
  bool has_run_ = false;                                          // of the thread in apply()
  mutable Mutex mutex_;
  Routes routes_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<SourceGates> source_gates_ TIDELINE_GUARDED_BY(mutex_);  // null: none work on the latest routes
  std::shared_ptr<GateTally> last_tally_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<GateCount> earlier_gates_ TIDELINE_GUARDED_BY(mutex_);
  std::string standby_note_ TIDELINE_GUARDED_BY(mutex_);
  RouteKeeper keeper_{false, std::bind_front(&TaskHost::adopt, this)};
};

}  // namespace tideline
