#include "runtime/deploy/model_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/executors/cut_executor.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/gating/source_rules.h"

namespace tideline {
namespace {

std::vector<GatedExit> all_exits(const LoadedModel& loaded) {
  std::vector<GatedExit> exits;
  exits.reserve(loaded.exits.size());
  for (const LoadedExit& exit : loaded.exits) exits.push_back({.chain = &exit.chain});
  return exits;
}

}  // namespace

class ModelExecutor::Counted final : public Executor::Pending {
 public:
  Counted(GateTally& tally, std::shared_ptr<Executor> executor, std::unique_ptr<Pending> pending)
      : tally_(tally), executor_(std::move(executor)), pending_(std::move(pending)) {}

  Result<InferResponse> wait() override {
    Result<InferResponse> response = pending_->wait();
    if (response) tally_.add(*response);
    return response;
  }

 private:
  GateTally& tally_;
  const std::shared_ptr<Executor> executor_;  // a later plan may have replaced it
  const std::unique_ptr<Pending> pending_;
};

ModelExecutor::ModelExecutor(const LoadedModel& loaded, Cluster cluster, Transport& transport,
                             const ModelExecutorOptions& options, std::vector<std::size_t> at_source)
    : loaded_(loaded),
      cluster_(std::move(cluster)),
      transport_(transport),
      options_(options),
      at_source_(std::move(at_source)),
      endings_(options.by_deadline ? all_exits(loaded) : gated_exits(loaded)),
      client_(std::make_shared<ClusterClient>(transport, cluster_, options.connect_timeout)),
      tally_(loaded, endings_, at_source_) {}

Result<std::shared_ptr<ModelExecutor>> ModelExecutor::make(const LoadedModel& loaded, const Cluster& cluster,
                                                           Transport& transport, const ModelExecutorOptions& options) {
  std::vector<std::size_t> at_source = source_gate_positions(loaded);
  const bool loses_motion = !options.has_one_camera && std::erase_if(at_source, [&](std::size_t position) {
                                                         return std::holds_alternative<MotionGate>(loaded.gates[position]);
                                                       }) > 0;
  std::shared_ptr<ModelExecutor> model(new ModelExecutor(loaded, cluster, transport, options, std::move(at_source)));
  if (loses_motion)
    TIDELINE_CHECK_OK(model->switch_off("the motion filter cannot be used for images that arrive by HTTP, which name no camera",
                                        "remove it from model.yaml"));
  TIDELINE_TRY(model->source_gates_, make_source_gates(loaded, model->at_source_));
  return model;
}

Status ModelExecutor::switch_off(const std::string& reason, std::string_view remedy) {
  if (!options_.is_unattended) return Error{ErrorCode::kUnsupported, fmt::format("{}: {}", reason, remedy)};
  const std::string note = fmt::format("{}; requests run the whole model instead", reason);
  const MutexLock lock(mutex_);
  if (std::find(notes_.begin(), notes_.end(), note) != notes_.end()) return {};
  notes_.push_back(note);
  log(LogLevel::kWarning, note);
  return {};
}

Result<DeployReport> ModelExecutor::deploy(const Plan& plan, const NodeShares& shares, const Control& control) {
  ActiveGates active{.at_source = at_source_, .exits = endings_};
  TIDELINE_TRY(active.caches, gated_caches(loaded_));
  const bool has_node_gates = !active.exits.empty() || !active.caches.empty();
  if (plan.result_to != ResultTo::kSource && (source_gates_ || (has_node_gates && options_.is_unattended))) {
    TIDELINE_CHECK_OK(switch_off("gates return results at the source, and `result_to` sends results elsewhere",
                                 "leave out --result-to, or the gates of model.yaml"));
    active = {};
  }
  DeployReport report;
  if (!plan.tiling) {
    TIDELINE_TRY(report, deploy_cuts(plan, shares, control, active));
    TIDELINE_CHECK_OK(tally_.follow(plan, cluster_, active));
    use(std::make_shared<CutExecutor>(client_, options_.fetches), active);
    return report;
  }
  if (plan.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported, "tiles and strips return their result at the source: leave out `result_to`"};
  if (has_node_gates) {
    TIDELINE_CHECK_OK(switch_off("early exits and feature caches cannot be used with tiles or strips",
                                 "use a plan with cuts, or remove these gates from model.yaml"));
    active = {.at_source = at_source_};
  }
  const TilingOptions tiling{
      .shares = shares, .connect_timeout = options_.connect_timeout, .runs_rest_here = options_.runs_untiled_here};
  TIDELINE_TRY(auto executor, open_tiling_executor(loaded_, cluster_, transport_, plan, tiling, control, report));
  tally_.follow(Program(), active);
  use(std::move(executor), active);
  return report;
}

Result<DeployReport> ModelExecutor::deploy_cuts(const Plan& plan, const NodeShares& shares, const Control& control,
                                                ActiveGates& active) {
  const auto deploy_active = [&] {
    return client_->deploy(loaded_.model, loaded_.chain, plan, control.cancel, push_progress(control), shares, active.exits,
                           active.caches);
  };
  auto report = deploy_active();
  // A node of an earlier release.
  const bool may_be_the_gates = !report && report.error().code == ErrorCode::kUnsupported && options_.is_unattended &&
                                !(active.exits.empty() && active.caches.empty());
  if (!may_be_the_gates) return report;
  TIDELINE_CHECK_OK(switch_off(fmt::format("early exits and feature caches cannot be used: {}", report.error().message), ""));
  active.exits.clear();
  active.caches.clear();
  return deploy_active();
}

Result<std::shared_ptr<DeadlineExecutor>> ModelExecutor::deploy_for_deadline(const PlanAnswer& chosen, Millis deadline,
                                                                             const Control& control, DeployReport& deployed) {
  if (at_source_.size() < loaded_.gates.size())
    return Error{ErrorCode::kUnsupported,
                 "--deadline chooses the exit of each request: leave the gates of exits and feature caches out of model.yaml"};
  if (chosen.inputs.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported, "--deadline counts until the result is at the source: leave out --result-to"};
  TIDELINE_TRY(std::shared_ptr<DeadlineExecutor> executor,
               DeadlineExecutor::open(client_, loaded_, cluster_, chosen, deadline, control, push_progress(control), deployed));
  const ActiveGates active{.at_source = at_source_};
  tally_.follow(Program(), active);
  use(executor, active);
  return executor;
}

void ModelExecutor::use(std::shared_ptr<Executor> executor, const ActiveGates& active) {
  const MutexLock lock(mutex_);
  // The previous one is destroyed after the lock.
  executor_.swap(executor);
  is_gated_ = !active.at_source.empty();
}

Result<std::unique_ptr<Executor::Pending>> ModelExecutor::start(const InferRequest& request) {
  std::shared_ptr<Executor> executor;
  bool is_gated = false;
  {
    const MutexLock lock(mutex_);
    executor = executor_;
    is_gated = is_gated_;
  }
  TIDELINE_TRY(auto pending, is_gated ? source_gates_->start(executor, request) : executor->start(request));
  return std::unique_ptr<Pending>(std::make_unique<Counted>(tally_, std::move(executor), std::move(pending)));
}

std::uint32_t ModelExecutor::max_in_flight() const {
  const MutexLock lock(mutex_);
  return executor_->max_in_flight();
}

Result<InferResponse> ModelExecutor::warm_up(const InferRequest& request) {
  std::shared_ptr<Executor> executor;
  {
    const MutexLock lock(mutex_);
    executor = executor_;
  }
  Result<InferResponse> response = executor->run(request);
  if (response) tally_.learn(*response);
  return response;
}

std::vector<std::string> ModelExecutor::notes() const {
  const MutexLock lock(mutex_);
  return notes_;
}

}  // namespace tideline
