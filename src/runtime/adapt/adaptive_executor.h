// AdaptiveExecutor: a DispatchExecutor whose routes the controller sets. It feeds the controller with what requests and probes
// measure, and performs its actions.
//
// Thread-safe.
//
//   TIDELINE_TRY(const auto executor, AdaptiveExecutor::open(transport, {.cluster = cluster, .planner = planner, ...}, cancel));
//   TIDELINE_TRY(const InferResponse response, executor->run(request));
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "core/base/log.h"
#include "core/platform/thread_pool.h"
#include "net/health/link_prober.h"
#include "runtime/adapt/adapt_report.h"
#include "runtime/adapt/controller.h"
#include "runtime/adapt/route_offers.h"
#include "runtime/dispatch/dispatch_executor.h"
#include "runtime/executors/executor.h"

namespace tideline::adapt {

// The callbacks are called from several threads at once, until the executor is destroyed.
struct AdaptiveOptions {
  Cluster cluster;  // with the addresses to use
  ControlSettings control = {};
  std::shared_ptr<Replanner> planner = {};
  PlanId first = 0;
  // Pushes and installs a plan. Destroying the executor must remove it from the nodes.
  std::function<Result<std::shared_ptr<Executor>>(PlanId, const CancelToken&)> install = {};
  // What a result says of nodes and links. `others`: the most requests that were in flight beside it. May be empty.
  std::function<std::vector<Sample>(PlanId, const InferResponse&, std::uint32_t others)> observe = {};
  // The position among the usable plans that this request takes. Empty: the first, which is the active one.
  std::function<std::size_t(const InferRequest&, std::span<const PlanId>, const Conditions&)> choose = {};
  // For warm-ups and trials. Null: the inputs of a recent request, and no warm-up before the first one.
  SharedInputs sample = {};
  std::string name = {};  // for the log: "task 'door'"
  std::optional<StandbyUse> standbys = {};
  // Serves requests while `first` is uploaded, if that is expected to take long.
  std::optional<PlanId> meanwhile = {};
  // Sets `terms.cuts` and `install_cut` of a new route. May be empty.
  std::function<void(dispatch::Route&)> add_cuts = {};
};

class AdaptiveExecutor final : public Executor {
 public:
  // Returns when the links are probed and the standby plans installed. It starts without a node that cannot be reached, and fails
  // only if no plan can be installed. `transport` must outlive it.
  static Result<std::shared_ptr<AdaptiveExecutor>> open(Transport& transport, AdaptiveOptions options, const CancelToken& cancel);
  ~AdaptiveExecutor() override;
  AdaptiveExecutor(const AdaptiveExecutor&) = delete;
  AdaptiveExecutor& operator=(const AdaptiveExecutor&) = delete;

  // While no plan is ready, wait() waits for one until the request's timeout.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return dispatcher_.start(request); }

  // Nothing while no plan is ready.
  std::optional<PlanId> active() const { return dispatcher_.active(); }
  AdaptReport report() const;
  // The caller has given up a request before it came here.
  void note_loss() const { ++refused_; }

 private:
  struct Recorded {
    Switch done;
    InstallId from = 0;
  };
  using Route = dispatch::Route;
  using Lock = std::unique_lock<std::mutex>;

  AdaptiveExecutor(Transport& transport, AdaptiveOptions options);
  Status begin(const CancelToken& cancel);
  void add_route(InstallId id, PlanId plan, std::shared_ptr<Executor> executor);
  void control(ControlState state);
  void offer(const std::vector<InstallId>& routes, const std::map<InstallId, RouteFacts>& facts);
  void observe(const Route& route, const InferRequest& request, const InferResponse& response, std::uint32_t others);
  dispatch::DispatchOptions dispatch_options();
  void perform(const Action& action, const Conditions& conditions);
  // Logs a fail-over, or that the source node is down, without which no plan runs. Waits for that node.
  void log_fail_over(const Action& action) const;
  void log_action(LogLevel level, std::string_view verb, const Action& action) const;
  void install(Route& installed);
  // Runs the sample, if there is one, and reports the installation as ready or failed.
  void try_out(const Route& installed, bool is_measured);
  void probe(const Action& action, const Conditions& conditions);
  // Adds to the next observation, and wakes the controller.
  void notify(const std::function<void(Observation&)>& add);
  void fail(InstallId installation, const Error& error);

  const AdaptiveOptions options_;
  Transport& transport_;
  LinkProber prober_;
  const SteadyTime began_ = std::chrono::steady_clock::now();
  const CancelToken stop_;
  mutable std::atomic<std::uint64_t> refused_ = 0;  // since the last step
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any has_news_;  // for the controller
  std::condition_variable_any has_settled_;
  Observation next_;
  bool is_urgent_ = true;
  bool is_settled_ = false;
  Conditions conditions_;
  SharedInputs sample_;
  std::vector<Sample> latest_;  // of the last result
  std::deque<Recorded> switches_;

  // Of the controller's thread. A route's executor is set once, before it is reported as ready.
  std::map<InstallId, std::shared_ptr<Route>> installed_;
  RouteOffers offers_;
  dispatch::DispatchExecutor dispatcher_;  // not to be called with mutex_
  ThreadPool pool_;                        // last: its jobs use the members above
};

}  // namespace tideline::adapt
