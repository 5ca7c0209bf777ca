// ModelExecutor: one route of a TaskHost: the executor of a route, behind the gates that work on it.
//
// Thread-safe; one deploy() at a time, also while requests are running.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/base/control.h"
#include "core/base/mutex.h"
#include "models/load/load.h"
#include "planning/choose/source_policy.h"
#include "planning/task/features.h"
#include "runtime/adapt/deadline_executor.h"
#include "runtime/adapt/model_replanner.h"
#include "runtime/adapt/ranked_plans.h"
#include "runtime/deploy/first_stage.h"
#include "runtime/deploy/model_route.h"
#include "runtime/executors/executor.h"
#include "runtime/executors/tile_sharing.h"
#include "runtime/gating/gate_tally.h"
#include "runtime/gating/source_gates.h"

namespace tideline {

class GroupExecutor;
class LossCheck;
class PrivateExecutor;

struct ModelExecutorOptions {
  Nanos connect_timeout = limits::kRequestDeadlineDefault;
  bool fetches = false;  // results that another node keeps
  // A gate that cannot work is switched off, with a warning in the log and in notes(), so that an unattended task keeps running.
  // Otherwise it is an error.
  bool is_unattended = false;
  Features source = {};                                     // such as Feature::kMixedSources, which rules out some gates
  bool runs_untiled_here = false;                           // TilingOptions::runs_rest_here
  TileSharing tile_sharing = {};                            // of a plan with tiles
  SourcePolicy policy = {};                                 // checked for every plan before it is installed
  std::shared_ptr<LossCheck> loss_check = nullptr;          // of a task with an accuracy budget
  std::shared_ptr<SourceGates> source_gates = nullptr;      // of the task's other routes; null: it makes its own
  TaskAccount account = {};                                 // of all its plans; a TaskHost makes one if it is given none
  FirstStagePlace first_stage = FirstStagePlace::kNowhere;  // that of the loss check

  // `routes` behind the loss check, if there is one.
  std::shared_ptr<Executor> watched(std::shared_ptr<Executor> routes) const;
};

// What reports on a route. Those of other kinds of routes are null.
struct RouteReporters {
  std::shared_ptr<adapt::AdaptiveExecutor> adaptive = nullptr;
  std::shared_ptr<adapt::ModelReplanner> plans = nullptr;  // RunAnswer::plan is one of its ids
  std::shared_ptr<adapt::RankedPlans> ranked = nullptr;    // instead of `plans`
  std::shared_ptr<DeadlineExecutor> by_deadline = nullptr;
  std::shared_ptr<PrivateExecutor> two_party = nullptr;
  std::shared_ptr<GroupExecutor> group = nullptr;
};

class ModelExecutor final : public Executor {
 public:
  // For routes of that kind. `loaded` and `transport` must outlive it. `cluster` has the addresses to use.
  static Result<std::shared_ptr<ModelExecutor>> make(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                     const ModelExecutorOptions& options, const ModelRoute& kind);

  // Later requests take this route. Those in flight end on the previous one. Only a PlanRoute may follow another.
  Result<DeployReport> deploy(const ModelRoute& route, const Control& control);
  // Whether its requests may take other cuts. The places of exits and caches, and a budget's options, depend on the cut.
  bool allows_other_cuts() const;
  // As dispatch::Route::install_cut, for a plan that with_last_cut() has made. `nodes` has the links to use. Any thread.
  Status install_cut(const Plan& plan, const Cluster& nodes, dispatch::Route& route, const CancelToken& cancel);
  const Cluster& cluster() const { return cluster_; }
  // Of a PlanRoute with cuts, to change its shares. For other routes it has no plan.
  ClusterClient& client() const { return *client_; }
  const RouteReporters& reporters() const { return reporters_; }

  // REQUIRES: a plan is deployed, for warm_up() too.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  std::uint32_t max_in_flight() const override;
  // A request that bypasses the gates at the source, and is not counted.
  Result<InferResponse> warm_up(const InferRequest& request);

  // For an owner that puts the gates and the loss check in front of several routes. Requests to ungated() are not counted.
  std::shared_ptr<Executor> ungated() const;
  const std::shared_ptr<SourceGates>& source_gates() const { return source_gates_; }
  // Whether those gates work on the present route.
  bool is_gated() const;

  // Whether a frame may be sent as uncompressed pixels: it is decoded on this machine, and crosses no link.
  bool takes_pixels() const { return takes_pixels_; }
  // The exits by RunAnswer::ending - 1.
  const std::vector<GatedExit>& endings() const { return endings_; }
  const std::shared_ptr<GateTally>& tally() const { return tally_; }
  // The settings that are switched off or have less effect than they could, and why.
  std::vector<std::string> notes() const;

 private:
  class Counted;
  ModelExecutor(const LoadedModel& loaded, Cluster cluster, Transport& transport, const ModelExecutorOptions& options,
                std::vector<GatedExit> endings);
  Result<DeployReport> open(const LocalRoute& route, const Control& control);
  Result<DeployReport> open(const PlanRoute& route, const Control& control);
  Result<DeployReport> open(const AdaptiveRoute& route, const Control& control);
  Result<DeployReport> open(const FailOverRoute& route, const Control& control);
  // What both have in common: installs the plans that the controller asks for, each over the links of its cluster.
  using PlanOnNodes = std::function<std::pair<Plan, Cluster>(adapt::PlanId)>;
  Result<DeployReport> open_controlled(adapt::AdaptiveOptions options, const PlanOnNodes& plan_of, const Control& control);
  Result<DeployReport> open(const DeadlineRoute& route, const Control& control);
  Result<DeployReport> open(const PrivateRoute& route, const Control& control);
  Result<DeployReport> open(const GroupRoute& route, const Control& control);
  // Applies the table of rules to a route with these features, and returns the gates that work on it.
  Result<ActiveGates> gates_for(Features route);
  // `is_standby`: a node that refuses a shared cache gets a private one, as it does when unattended.
  Result<DeployReport> deploy_cuts(ClusterClient& client, const PlanRoute& route, const Control& control, ActiveGates& active,
                                   bool is_standby = false);
  std::shared_ptr<Executor> executor_of(std::shared_ptr<ClusterClient> client, const Plan& plan) const;
  void add_note(const std::string& note);
  void follow_input_form(const Plan& plan);
  void use(std::shared_ptr<Executor> executor, const ActiveGates& active);

  const LoadedModel& loaded_;
  const Cluster cluster_;
  Transport& transport_;
  const ModelExecutorOptions options_;
  const std::vector<std::size_t> at_source_;  // positions in loaded.gates
  const std::vector<GatedExit> endings_;
  const std::shared_ptr<ClusterClient> client_;
  std::shared_ptr<SourceGates> source_gates_;                 // null: there are none; constant after make()
  const wire::SessionId member_ = wire::random_session_id();  // of shared caches, under all plans
  const std::shared_ptr<GateTally> tally_;
  std::atomic<bool> takes_pixels_ = false;
  mutable Mutex mutex_;
  bool is_gated_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::vector<std::string> notes_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::string> sharing_notes_ TIDELINE_GUARDED_BY(mutex_);  // of the latest plan that is no standby
  // Last: their threads may use the members above.
  std::shared_ptr<Executor> executor_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<Executor> watched_ TIDELINE_GUARDED_BY(mutex_);  // the same behind the loss check, if there is one
  RouteReporters reporters_;
};

}  // namespace tideline
