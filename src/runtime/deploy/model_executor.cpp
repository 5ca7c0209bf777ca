#include "runtime/deploy/model_executor.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/platform/own_address.h"
#include "models/load/variants.h"
#include "net/client/stage_cache.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "runtime/executors/cut_executor.h"
#include "runtime/executors/local_executor.h"
#include "runtime/executors/private_executor.h"
#include "runtime/executors/stateful_executor.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/gating/cache_placement.h"
#include "runtime/gating/source_rules.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline {
namespace {

std::vector<GatedExit> all_exits(const LoadedModel& loaded) {
  std::vector<GatedExit> exits;
  exits.reserve(loaded.exits.size());
  for (const LoadedExit& exit : loaded.exits) exits.push_back({.chain = &exit.chain});
  return exits;
}

bool has_node_gates(const ActiveGates& active) { return !active.exits.empty() || !active.caches.empty(); }

// Passes every response of an executor through a function.
class Amended final : public Executor {
 public:
  Amended(std::shared_ptr<Executor> inner, std::function<void(InferResponse&)> amend)
      : inner_(std::move(inner)), amend_(std::move(amend)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    TIDELINE_TRY(auto pending, inner_->start(request));
    return std::unique_ptr<Pending>(std::make_unique<Call>(*this, std::move(pending)));
  }

 private:
  struct Call final : Pending {
    Call(const Amended& executor, std::unique_ptr<Pending> started) : owner(executor), pending(std::move(started)) {}
    Result<InferResponse> wait() override {
      Result<InferResponse> response = pending->wait();
      if (response) owner.amend_(*response);
      return response;
    }
    const Amended& owner;
    const std::unique_ptr<Pending> pending;
  };
  const std::shared_ptr<Executor> inner_;
  const std::function<void(InferResponse&)> amend_;
};

// The installations of a deployment with several plans. Only the first one, which runs on the caller's thread, shows its
// progress, and only those before finish() are reported.
class Installations {
 public:
  explicit Installations(const Control& control) : first_(&control) {}

  Status add(const CancelToken& cancel, const std::function<Result<DeployReport>(const Control&)>& deploy) {
    const Control* const shown = first_.exchange(nullptr);
    Control silent;
    silent.cancel = cancel;
    TIDELINE_TRY(const DeployReport report, deploy(shown != nullptr ? *shown : silent));
    const MutexLock lock(mutex_);
    sum_.segments += report.segments;
    sum_.segments_pushed += report.segments_pushed;
    sum_.bytes_pushed += report.bytes_pushed;
    return {};
  }

  DeployReport finish() const {
    const MutexLock lock(mutex_);
    return sum_;
  }

 private:
  std::atomic<const Control*> first_;
  mutable Mutex mutex_;
  DeployReport sum_ TIDELINE_GUARDED_BY(mutex_);
};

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

// A request that has waited for its predecessor takes the plan of that moment.
class ModelExecutor::BehindState final : public Executor {
 public:
  explicit BehindState(ModelExecutor& model) : model_(model) {}
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return model_.start_gated(request); }

 private:
  ModelExecutor& model_;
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
  if (!loaded.chain.state.empty() && !loaded.variants.empty())
    return Error{ErrorCode::kUnsupported,
                 "the `state` of one variant means nothing to another: remove `variants` from model.yaml"};
  std::vector<std::size_t> at_source = source_gate_positions(loaded);
  const auto loses = [&]<typename Gate>(const Gate&) {
    const auto is_that_gate = [&](std::size_t position) { return std::holds_alternative<Gate>(loaded.gates[position]); };
    return !options.has_one_camera && std::erase_if(at_source, is_that_gate) > 0;
  };
  const bool loses_motion = loses(MotionGate{}), loses_silence = loses(SilenceGate{});
  std::shared_ptr<ModelExecutor> model(new ModelExecutor(loaded, cluster, transport, options, std::move(at_source)));
  if (loses_motion)
    TIDELINE_CHECK_OK(model->switch_off("the motion filter cannot be used for images that arrive by HTTP, which name no camera",
                                        "remove it from model.yaml"));
  if (loses_silence)
    TIDELINE_CHECK_OK(model->switch_off("the silence gate cannot be used for sound that arrives by HTTP, which names no source",
                                        "remove it from model.yaml"));
  TIDELINE_TRY(model->source_gates_, make_source_gates(loaded, model->at_source_));
  if (options.keeps_state && !loaded.chain.state.empty())
    model->stateful_ = std::make_shared<StatefulExecutor>(std::make_shared<BehindState>(*model), state_slots(loaded));
  return model;
}

Status ModelExecutor::switch_off(const std::string& reason, std::string_view remedy) {
  if (!options_.is_unattended) return Error{ErrorCode::kUnsupported, fmt::format("{}: {}", reason, remedy)};
  add_note(fmt::format("{}; requests run the whole model instead", reason));
  return {};
}

void ModelExecutor::add_note(const std::string& note) {
  const MutexLock lock(mutex_);
  if (std::find(notes_.begin(), notes_.end(), note) != notes_.end()) return;
  notes_.push_back(note);
  log(LogLevel::kWarning, note);
}

Result<ActiveGates> ModelExecutor::gates_for(const Plan& plan) {
  if (plan.result_to != ResultTo::kSource && !loaded_.chain.state.empty())
    return Error{ErrorCode::kUnsupported,
                 "the model's `state` must return to the source with each result: leave out `result_to`"};
  ActiveGates active{.at_source = at_source_, .exits = endings_};
  TIDELINE_TRY(active.caches, gated_caches(loaded_));
  active.caches = for_member(std::move(active.caches), member_.bytes);
  if (plan.result_to != ResultTo::kSource && (source_gates_ || (has_node_gates(active) && options_.is_unattended))) {
    TIDELINE_CHECK_OK(switch_off("gates return results at the source, and `result_to` sends results elsewhere",
                                 "leave out --result-to, or the gates of model.yaml"));
    active = {};
  }
  return active;
}

Result<DeployReport> ModelExecutor::deploy(const Plan& plan, const NodeShares& shares, const Control& control) {
  TIDELINE_TRY(ActiveGates active, gates_for(plan));
  DeployReport report;
  if (!plan.tiling) {
    TIDELINE_TRY(report, deploy_cuts(*client_, plan, shares, control, active));
    TIDELINE_CHECK_OK(tally_.follow(plan, cluster_, active));
    use(std::make_shared<CutExecutor>(client_, options_.fetches), active);
    follow_input_form(plan);
    return report;
  }
  TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, loaded_.chain));
  if (plan.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported, "tiles and strips return their result at the source: leave out `result_to`"};
  if (has_node_gates(active)) {
    TIDELINE_CHECK_OK(switch_off("early exits and feature caches cannot be used with tiles or strips",
                                 "use a plan with cuts, or remove these gates from model.yaml"));
    active = {.at_source = at_source_};
  }
  const TilingOptions tiling{.shares = shares,
                             .connect_timeout = options_.connect_timeout,
                             .runs_rest_here = options_.runs_untiled_here,
                             .sharing = options_.tile_sharing};
  TIDELINE_TRY(auto executor, open_tiling_executor(loaded_, cluster_, transport_, plan, tiling, control, report));
  tally_.follow(Program(), active);
  use(std::move(executor), active);
  return report;
}

Status ModelExecutor::deploy_here(const EngineOptions& engine, const Control& control) {
  if (source_gate_positions(loaded_).size() < loaded_.gates.size())
    TIDELINE_CHECK_OK(switch_off("early exits and feature caches run on nodes, and cannot be used without a cluster",
                                 "give a cluster, or remove these gates from model.yaml"));
  TIDELINE_TRY(auto executor, open_local_executor(loaded_, engine, control.cancel));
  const ActiveGates active{.at_source = at_source_};
  tally_.follow(Program(), active);
  use(std::move(executor), active);
  return {};
}

Result<std::shared_ptr<PrivateExecutor>> ModelExecutor::deploy_private(std::shared_ptr<const PrivateRun> run,
                                                                       const Control& control) {
  if (source_gate_positions(loaded_).size() < loaded_.gates.size())
    return Error{ErrorCode::kUnsupported,
                 "--private cannot be used with early exits or feature caches, which need plain features on a node: remove these "
                 "gates from model.yaml"};
  TIDELINE_TRY(auto executor, PrivateExecutor::open(loaded_, std::move(run), options_.connect_timeout, control.cancel));
  const ActiveGates active{.at_source = at_source_};
  tally_.follow(Program(), active);
  use(executor, active);
  takes_pixels_ = picture_tensor(loaded_.chain) && loaded_.chain.input->encoding == ImageEncoding::kAny;
  return executor;
}

Result<DeployReport> ModelExecutor::deploy_cuts(ClusterClient& client, const Plan& plan, const NodeShares& shares,
                                                const Control& control, ActiveGates& active, bool is_standby) {
  TIDELINE_TRY(const LoadedModel* runs, variant_of(loaded_, plan.variant));
  TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, runs->chain));
  const auto deploy_active = [&] {
    return client.deploy(runs->model, runs->chain, plan, control.cancel, push_progress(control), shares, active.exits,
                         active.caches);
  };
  auto report = deploy_active();
  if (has_shared(active.caches)) {
    std::vector<std::string> notes = sharing_notes(active.caches, runs->chain, plan, cluster_);
    if (!report && may_refuse_sharing(report.error()) && (options_.is_unattended || is_standby)) {
      notes = {fmt::format("the cache is private{}: {}", is_standby ? " in a standby plan" : "", report.error().message)};
      active.caches = unshared(std::move(active.caches));
      report = deploy_active();
      if (report && is_standby) add_note(notes.front());
    }
    const MutexLock lock(mutex_);
    if (report && !is_standby) sharing_notes_ = std::move(notes);
  }
  // A node of an earlier release.
  const bool may_be_the_gates =
      !report && report.error().code == ErrorCode::kUnsupported && options_.is_unattended && has_node_gates(active);
  if (!may_be_the_gates) return report;
  TIDELINE_CHECK_OK(switch_off(fmt::format("early exits and feature caches cannot be used: {}", report.error().message), ""));
  active.exits.clear();
  active.caches.clear();
  return deploy_active();
}

Result<AdaptiveDeployment> ModelExecutor::deploy_adaptive(const PlanAnswer& chosen, const Adaptation& adaptation,
                                                          const Control& control, DeployReport& deployed) {
  if (chosen.plan.tiling) return Error{ErrorCode::kUnsupported, "--adapt moves cuts, and cannot be used with tiles or strips"};
  if (!chosen.is_predicted)
    return Error{ErrorCode::kInvalidArgument, "--adapt needs a profile to re-plan with: give --profile, or leave out --cuts"};
  TIDELINE_CHECK_OK(adapt::check_switch_interval(adaptation.switch_interval));
  TIDELINE_TRY(const ActiveGates active, gates_for(chosen.plan));
  const auto plans = std::make_shared<adapt::ModelReplanner>(chosen.request(control.cancel), adaptation.rate_per_s);
  TIDELINE_TRY(const adapt::PlanId first, plans->add(chosen.plan));
  const auto installations = std::make_shared<Installations>(control);
  adapt::AdaptiveOptions options{.cluster = cluster_,
                                 .control = {.switch_interval = adaptation.switch_interval},
                                 .planner = plans,
                                 .first = first,
                                 .sample = borrow_inputs(loaded_.sample),
                                 .name = fmt::format("model '{}'", loaded_.model.name())};
  options.install = [this, plans, installations, active, first](adapt::PlanId id,
                                                                const CancelToken& cancel) -> Result<std::shared_ptr<Executor>> {
    const adapt::KnownPlan& known = plans->known(id);
    const auto client =
        std::make_shared<ClusterClient>(transport_, adapt::route_of(cluster_, known.estimate), options_.connect_timeout);
    ActiveGates gates = active;
    gates.caches = standby_caches(active.caches, loaded_.chain, known.plan, plans->known(first).plan, cluster_);
    TIDELINE_CHECK_OK(installations->add(
        cancel, [&](const Control& own) { return deploy_cuts(*client, known.plan, {}, own, gates, id != first); }));
    return std::shared_ptr<Executor>(std::make_shared<CutExecutor>(client, options_.fetches));
  };
  options.observe = [this, plans](adapt::PlanId id, const InferResponse& response, std::uint32_t others) {
    return adapt::samples_of(cluster_, plans->known(id).estimate, response, others);
  };
  TIDELINE_TRY(const auto executor, adapt::AdaptiveExecutor::open(transport_, std::move(options), control.cancel));
  deployed = installations->finish();
  TIDELINE_CHECK_OK(tally_.follow(chosen.plan, cluster_, active));
  // The bytes that a gate saves depend on the plan, and so does the form in which a camera's frames travel best.
  const auto follow = [this, plans, active,
                       followed = std::make_shared<std::atomic<adapt::PlanId>>(first)](InferResponse& response) {
    if (followed->exchange(response.plan) == response.plan) return;
    (void)tally_.follow(plans->known(response.plan).plan, cluster_, active);
    follow_input_form(plans->known(response.plan).plan);
  };
  use(std::make_shared<Amended>(executor, follow), active);
  follow_input_form(chosen.plan);
  return AdaptiveDeployment{executor, plans};
}

Result<std::shared_ptr<DeadlineExecutor>> ModelExecutor::deploy_for_deadline(const PlanAnswer& chosen, Millis deadline,
                                                                             const Control& control, DeployReport& deployed) {
  if (at_source_.size() < loaded_.gates.size())
    return Error{ErrorCode::kUnsupported,
                 "--deadline chooses the exit of each request: leave the gates of exits and feature caches out of model.yaml"};
  if (chosen.inputs.result_to != ResultTo::kSource)
    return Error{ErrorCode::kUnsupported, "--deadline counts until the result is at the source: leave out --result-to"};
  const auto installations = std::make_shared<Installations>(control);
  const auto install = [this, installations](const Plan& plan, const Cluster& route,
                                             const CancelToken& cancel) -> Result<std::shared_ptr<Executor>> {
    TIDELINE_TRY(const Chain* chain, chain_to(loaded_, plan.exit.value_or("")));
    TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, *chain));
    const auto client = std::make_shared<ClusterClient>(transport_, route, options_.connect_timeout);
    TIDELINE_CHECK_OK(installations->add(
        cancel, [&](const Control& own) { return client->deploy(loaded_.model, *chain, plan, own.cancel, push_progress(own)); }));
    const auto exit = std::ranges::find(endings_, chain, &GatedExit::chain);
    const auto ending = static_cast<std::uint8_t>(exit == endings_.end() ? 0 : exit - endings_.begin() + 1);
    return std::shared_ptr<Executor>(std::make_shared<Amended>(std::make_shared<CutExecutor>(client),
                                                               [ending](InferResponse& response) { response.ending = ending; }));
  };
  TIDELINE_TRY(auto executor, DeadlineExecutor::open(transport_, cluster_, chosen, deadline, install, control.cancel));
  deployed = installations->finish();
  const ActiveGates active{.at_source = at_source_};
  tally_.follow(Program(), active);
  use(executor, active);
  return executor;
}

void ModelExecutor::follow_input_form(const Plan& plan) {
  const bool is_local = is_own_host(cluster_.nodes[static_cast<std::size_t>(cluster_.source)].host);
  takes_pixels_ = is_local && takes_pixels_at_source(loaded_, plan, cluster_);
}

void ModelExecutor::use(std::shared_ptr<Executor> executor, const ActiveGates& active) {
  takes_pixels_ = false;
  const MutexLock lock(mutex_);
  // The previous one is destroyed after the lock.
  executor_.swap(executor);
  is_gated_ = !active.at_source.empty();
}

Result<std::unique_ptr<Executor::Pending>> ModelExecutor::start(const InferRequest& request) {
  return stateful_ ? stateful_->start(request) : start_gated(request);
}

Result<std::unique_ptr<Executor::Pending>> ModelExecutor::start_gated(const InferRequest& request) {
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
  std::vector<std::string> notes = notes_;
  notes.insert(notes.end(), sharing_notes_.begin(), sharing_notes_.end());
  return notes;
}

}  // namespace tideline
