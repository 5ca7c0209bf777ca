// ModelExecutor: a model with its gates on a cluster, under any plan. It chooses the executor that the plan needs, puts the gates
// and the recurrent state in front of it, and decides in one place which features do not combine. `run`, the library and fleet
// tasks all use it.
//
// Thread-safe; one deploy() at a time, also while requests are running.
//
//   TIDELINE_TRY(const auto model, ModelExecutor::make(loaded, cluster, transport, {}));
//   TIDELINE_TRY(const DeployReport report, model->deploy(plan, {}, control));
//   TIDELINE_TRY(const InferResponse response, model->run({.inputs = borrow_inputs(loaded.sample)}));
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "core/base/mutex.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "planning/choose/plan_answer.h"
#include "planning/choose/source_policy.h"
#include "runtime/adapt/deadline_executor.h"
#include "runtime/adapt/model_replanner.h"
#include "runtime/executors/executor.h"
#include "runtime/executors/tile_sharing.h"
#include "runtime/gating/gate_tally.h"
#include "runtime/gating/source_gates.h"

namespace tideline {

class PrivateExecutor;
struct PrivateRun;

struct ModelExecutorOptions {
  Nanos connect_timeout = limits::kRequestDeadlineDefault;
  bool fetches = false;  // results that another node keeps
  // A gate that cannot work is switched off, with a warning in the log and in notes(), so that an unattended task keeps running.
  // Otherwise it is an error.
  bool is_unattended = false;
  bool has_one_camera = true;  // false: frames of several cameras are mixed, and a motion or silence gate has no previous frame
  bool by_deadline = false;    // deploy_for_deadline() will be called instead of deploy()
  bool runs_untiled_here = false;  // TilingOptions::runs_rest_here
  // False: the model's state is an ordinary input and output, for a caller that keeps it across several ModelExecutors, or leaves
  // it to its clients.
  bool keeps_state = true;
  TileSharing tile_sharing = {};  // of a plan with tiles
  SourcePolicy policy = {};       // checked for every plan before it is installed
};

struct Adaptation {
  Millis switch_interval = adapt::kSwitchIntervalDefault;
  double rate_per_s = 0;  // that plans should keep up with; 0: unknown
};

// A deployment that re-plans. RunAnswer::plan is an id of `plans`.
struct AdaptiveDeployment {
  std::shared_ptr<adapt::AdaptiveExecutor> executor = nullptr;
  std::shared_ptr<adapt::ModelReplanner> plans = nullptr;
};

class ModelExecutor final : public Executor {
 public:
  // `loaded` and `transport` must outlive it. `cluster` has the addresses to use.
  static Result<std::shared_ptr<ModelExecutor>> make(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                     const ModelExecutorOptions& options);

  // Later requests run by this plan. Those in flight end under the previous one.
  Result<DeployReport> deploy(const Plan& plan, const NodeShares& shares, const Control& control);
  // The same for the whole model in this process. The cluster is not used, and may be empty.
  Status deploy_here(const EngineOptions& engine, const Control& control);
  // Two-party inference with this process as the device. The result must not outlive this.
  Result<std::shared_ptr<PrivateExecutor>> deploy_private(std::shared_ptr<const PrivateRun> run, const Control& control);
  // Begins with the chosen plan, moves the split when nodes or links change, and retries failed requests on another route. The
  // result must not outlive this.
  Result<AdaptiveDeployment> deploy_adaptive(const PlanAnswer& chosen, const Adaptation& adaptation, const Control& control,
                                             DeployReport& deployed);
  // Each request takes the most accurate exit that is predicted to meet the deadline. The result must not outlive this.
  Result<std::shared_ptr<DeadlineExecutor>> deploy_for_deadline(const PlanAnswer& chosen, Millis deadline, const Control& control,
                                                                DeployReport& deployed);

  // REQUIRES: a plan is deployed, for warm_up() too.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  std::uint32_t max_in_flight() const override;
  // A request that bypasses the gates at the source and the state, and is not counted.
  Result<InferResponse> warm_up(const InferRequest& request);

  // Whether a frame may be sent as uncompressed pixels: it is decoded on this machine, and crosses no link.
  bool takes_pixels() const { return takes_pixels_; }
  // The exits by RunAnswer::ending - 1.
  const std::vector<GatedExit>& endings() const { return endings_; }
  GateTally& tally() { return tally_; }
  // The settings that are switched off or have less effect than they could, and why.
  std::vector<std::string> notes() const;

 private:
  class Counted;
  class BehindState;
  ModelExecutor(const LoadedModel& loaded, Cluster cluster, Transport& transport, const ModelExecutorOptions& options,
                std::vector<std::size_t> at_source);
  // kUnsupported with `reason` and `remedy`, or a note if unattended.
  Status switch_off(const std::string& reason, std::string_view remedy);
  // The gates that work with this plan.
  Result<ActiveGates> gates_for(const Plan& plan);
  // `is_standby`: a node that refuses a shared cache gets a private one, as it does when unattended.
  Result<DeployReport> deploy_cuts(ClusterClient& client, const Plan& plan, const NodeShares& shares, const Control& control,
                                   ActiveGates& active, bool is_standby = false);
  void add_note(const std::string& note);
  Result<std::unique_ptr<Pending>> start_gated(const InferRequest& request);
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
  std::shared_ptr<Executor> stateful_;                        // the same
  const wire::SessionId member_ = wire::random_session_id();  // of shared caches, under all plans
  GateTally tally_;
  std::atomic<bool> takes_pixels_ = false;
  mutable Mutex mutex_;
  bool is_gated_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::vector<std::string> notes_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::string> sharing_notes_ TIDELINE_GUARDED_BY(mutex_);  // of the latest plan that is no standby
  std::shared_ptr<Executor> executor_ TIDELINE_GUARDED_BY(mutex_);      // last: its threads may use the members above
};

}  // namespace tideline
