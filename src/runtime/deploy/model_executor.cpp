#include "runtime/deploy/model_executor.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/codec/video.h"
#include "core/platform/own_address.h"
#include "models/load/variants.h"
#include "models/load/weight_bytes.h"
#include "net/client/stage_cache.h"
#include "net/client/uploads.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/layer_text.h"
#include "planning/choose/lossy_options.h"
#include "planning/choose/node_caches.h"
#include "planning/choose/placement_text.h"
#include "planning/choose/standby_plan.h"
#include "planning/cost/workers.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"
#include "runtime/adapt/route_cuts.h"
#include "runtime/deploy/cut_room.h"
#include "runtime/deploy/loss_check.h"
#include "runtime/deploy/server_reference.h"
#include "runtime/executors/cut_executor.h"
#include "runtime/executors/local_executor.h"
#include "runtime/executors/private_executor.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/gating/cache_placement.h"
#include "runtime/gating/source_rules.h"
#include "runtime/multiview/group_executor.h"
#include "runtime/pipeline/scaled_input.h"
#include "runtime/pipeline/video_forwarder.h"

namespace tideline {
namespace {

std::vector<GatedExit> all_exits(const LoadedModel& loaded) {
  std::vector<GatedExit> exits;
  exits.reserve(loaded.exits.size());
  for (const LoadedExit& exit : loaded.exits) exits.push_back({.chain = &exit.chain});
  return exits;
}

bool has_node_gates(const ActiveGates& active) { return !active.exits.empty() || !active.caches.empty(); }

Features route_features(const Plan& plan) {
  return Features()
      .set(Feature::kTiles, plan.tiling.has_value())
      .set(Feature::kResultElsewhere, plan.result_to != ResultTo::kSource);
}

// Without those that the kind of source rules out; gates_for() reports them.
std::vector<std::size_t> usable_source_gates(const LoadedModel& loaded, Features source) {
  std::vector<std::size_t> positions = source_gate_positions(loaded);
  std::erase_if(positions, [&](std::size_t position) {
    Features features = source;
    features.set(Feature::kMotionGate, std::holds_alternative<MotionGate>(loaded.gates[position]));
    return !conflicts_of(features.set(Feature::kSilenceGate, std::holds_alternative<SilenceGate>(loaded.gates[position])))
                .empty();
  });
  return positions;
}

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

// A route of a task with an accuracy budget. Its results name its option.
class OptionRoute final : public Executor {
 public:
  // `reference` is null unless the checks run on the server.
  OptionRoute(std::shared_ptr<Executor> inner, const std::string& option, std::shared_ptr<LossCheck> check,
              std::shared_ptr<ServerReference> reference)
      : check_(std::move(check)),
        reference_(std::move(reference)),
        named_(std::move(inner),
               [this, option](InferResponse& response) {
                 response.origin.variant = option;
                 if (reference_) check_->use_reference(reference_);
               }),
        takes_quantiser_(budget::Option::named(option).has_quantiser()) {}
  ~OptionRoute() override {
    if (reference_) reference_->close();
  }
  OptionRoute(const OptionRoute&) = delete;
  OptionRoute& operator=(const OptionRoute&) = delete;

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    InferRequest own = request;
    if (!takes_quantiser_) own.quantiser = 0;
    return named_.start(own);
  }

 private:
  const std::shared_ptr<LossCheck> check_;
  const std::shared_ptr<ServerReference> reference_;
  Amended named_;
  const bool takes_quantiser_;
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

// The best plan that avoids the links over which the model would take long, if `first` crosses one.
std::optional<adapt::PlanId> plan_without_slow_uploads(adapt::ModelReplanner& plans, adapt::PlanId first, const Cluster& cluster,
                                                       Bytes bytes) {
  adapt::Conditions conditions = adapt::nominal_conditions(cluster);
  for (std::size_t i = 0; i < cluster.links.size(); ++i)
    conditions.links[i].is_up = !is_slow_upload(cluster, cluster.links[i], bytes);
  if (plans.outlook(first, conditions)) return std::nullopt;
  const std::vector<adapt::PlanId> others = plans.propose(conditions);
  return others.empty() ? std::nullopt : std::optional(others.front());
}

}  // namespace

std::shared_ptr<Executor> ModelExecutorOptions::watched(std::shared_ptr<Executor> routes) const {
  if (!loss_check) return routes;
  const bool is_one_camera = !source.has(Feature::kMixedSources) && !source.has(Feature::kCrops);
  return loss_check->watch(std::move(routes), is_one_camera ? loss_check->make_follower() : nullptr);
}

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
                             const ModelExecutorOptions& options, std::vector<GatedExit> endings)
    : loaded_(loaded),
      cluster_(std::move(cluster)),
      transport_(transport),
      options_(options),
      at_source_(usable_source_gates(loaded, options.source)),
      endings_(std::move(endings)),
      client_(std::make_shared<ClusterClient>(transport, cluster_, options.connect_timeout, "", options.account)),
      tally_(std::make_shared<GateTally>(loaded, endings_, at_source_)) {}

Result<std::shared_ptr<ModelExecutor>> ModelExecutor::make(const LoadedModel& loaded, const Cluster& cluster,
                                                           Transport& transport, const ModelExecutorOptions& options,
                                                           const ModelRoute& kind) {
  std::shared_ptr<ModelExecutor> model(
      new ModelExecutor(loaded, cluster, transport, options,
                        std::holds_alternative<DeadlineRoute>(kind) ? all_exits(loaded) : gated_exits(loaded)));
  model->source_gates_ = options.source_gates;
  if (!model->source_gates_) {
    TIDELINE_TRY(model->source_gates_, make_source_gates(loaded, model->at_source_));
  }
  return model;
}

std::shared_ptr<Executor> ModelExecutor::executor_of(std::shared_ptr<ClusterClient> client, const Plan& plan) const {
  std::shared_ptr<Executor> executor = std::make_shared<CutExecutor>(std::move(client), options_.fetches || options_.loss_check);
  if (const auto picture = picture_tensor(loaded_.chain);
      picture && !plan.codecs.empty() && plan.codecs.front() == name_of(kVideo))
    executor =
        std::make_shared<VideoForwarder>(std::move(executor), *picture, accepts_pixels(loaded_) ? frame_scale(loaded_) : "");
  if (!options_.loss_check) return executor;
  std::shared_ptr<ServerReference> reference;
  if (options_.loss_check->checks_on_server()) {
    Plan checked = plan;
    checked.has_weak_boxes = options_.loss_check->needs_weak_boxes();
    // On a connection of its own, so that frames of video can overtake it.
    reference = std::make_shared<ServerReference>(
        loaded_, std::move(checked), std::make_shared<ClusterClient>(transport_, cluster_, options_.connect_timeout));
  }
  executor = std::make_shared<OptionRoute>(std::move(executor), option_name(plan), options_.loss_check, std::move(reference));
  if (options_.first_stage != FirstStagePlace::kOnSource || plan.route.size() > 1 || !plan.variant.empty()) return executor;
  return behind_first_stage(std::move(executor), options_.loss_check, plan.segments.front().node);
}

void ModelExecutor::add_note(const std::string& note) {
  const MutexLock lock(mutex_);
  if (std::find(notes_.begin(), notes_.end(), note) != notes_.end()) return;
  notes_.push_back(note);
  log(LogLevel::kWarning, note);
}

Result<ActiveGates> ModelExecutor::gates_for(Features route) {
  using enum Feature;
  ActiveGates active{.at_source = at_source_, .exits = gated_exits(loaded_)};
  Features features = route | options_.source | features_of(loaded_);
  if (!route.has(kLocal) && !route.has(kPrivate)) {
    TIDELINE_TRY(active.caches, gated_caches(loaded_));
    active.caches = for_member(std::move(active.caches), member_.bytes);
    features.set(kNodeGates, has_node_gates(active));
  }
  for (const Conflict& conflict : conflicts_of(features.set(kSourceGates, !at_source_.empty()))) {
    if (conflict.rule->effect != OnConflict::kGateOff || !options_.is_unattended) return conflict.error();
    add_note(respelled(conflict.error().message, kAtFleet) + "; requests run the whole model instead");
    if (conflict.rule->subject == kSourceGates) active.at_source.clear();
    if (conflict.rule->subject == kNodeGates) active = {.at_source = active.at_source};
  }
  return active;
}

Result<DeployReport> ModelExecutor::deploy(const ModelRoute& route, const Control& control) {
  return std::visit([&](const auto& kind) { return open(kind, control); }, route);
}

Result<DeployReport> ModelExecutor::open(const PlanRoute& route, const Control& control) {
  const Plan& plan = route.plan;
  const NodeShares& shares = route.shares;
  TIDELINE_TRY(ActiveGates active, gates_for(route_features(plan)));
  DeployReport report;
  if (!plan.tiling) {
    if (route.stands_in_for) active.caches = standby_caches(active.caches, loaded_.chain, plan, *route.stands_in_for, cluster_);
    TIDELINE_TRY(report, deploy_cuts(*client_, route, control, active, route.stands_in_for.has_value()));
    TIDELINE_CHECK_OK(tally_->follow(plan, cluster_, active));
    use(executor_of(client_, plan), active);
    follow_input_form(plan);
    return report;
  }
  TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, loaded_.chain));
  const TilingOptions tiling{.shares = shares,
                             .connect_timeout = options_.connect_timeout,
                             .runs_rest_here = options_.runs_untiled_here,
                             .sharing = options_.tile_sharing,
                             .fetches = options_.fetches};
  TIDELINE_TRY(auto executor, open_tiling_executor(loaded_, cluster_, transport_, plan, tiling, control, report));
  tally_->follow(Program(), active);
  use(std::move(executor), active);
  return report;
}

std::shared_ptr<Executor> ModelExecutor::ungated() const {
  const MutexLock lock(mutex_);
  return executor_;
}

bool ModelExecutor::is_gated() const {
  const MutexLock lock(mutex_);
  return is_gated_;
}

Result<DeployReport> ModelExecutor::open(const LocalRoute& route, const Control& control) {
  TIDELINE_TRY(const ActiveGates active, gates_for({Feature::kLocal}));
  TIDELINE_TRY(const LoadedModel* runs, route.variant.empty() ? &loaded_ : variant_of(loaded_, route.variant));
  const bool is_judged =
      options_.first_stage == FirstStagePlace::kBeforeRoutes || (options_.loss_check && options_.loss_check->needs_weak_boxes());
  TIDELINE_TRY(auto executor, (is_judged ? open_local_for_budget : open_local_executor)(*runs, route.engine, control.cancel));
  if (!route.variant.empty())
    executor = std::make_shared<Amended>(std::move(executor),
                                         [name = route.variant](InferResponse& response) { response.origin.variant = name; });
  tally_->follow(Program(), active);
  use(std::move(executor), active);
  takes_pixels_ = accepts_pixels(loaded_);
  return DeployReport();
}

Result<DeployReport> ModelExecutor::open(const PrivateRoute& route, const Control& control) {
  TIDELINE_TRY(const ActiveGates active, gates_for({Feature::kPrivate}));
  TIDELINE_TRY(reporters_.two_party, PrivateExecutor::open(loaded_, route.run, options_.connect_timeout, control.cancel));
  tally_->follow(Program(), active);
  use(reporters_.two_party, active);
  takes_pixels_ = accepts_pixels(loaded_);
  return DeployReport();
}

Result<DeployReport> ModelExecutor::open(const GroupRoute& route, const Control& control) {
  TIDELINE_TRY(reporters_.group, GroupExecutor::open(*route.model, cluster_, transport_, *route.choice, control));
  use(reporters_.group, {});
  return DeployReport();
}

Result<DeployReport> ModelExecutor::deploy_cuts(ClusterClient& client, const PlanRoute& route, const Control& control,
                                                ActiveGates& active, bool is_standby) {
  Plan plan = route.plan;
  // Only the check removes them again.
  plan.has_weak_boxes = options_.loss_check && options_.loss_check->needs_weak_boxes();
  TIDELINE_TRY(const LoadedModel* runs, variant_of(route.variant != nullptr ? *route.variant : loaded_, plan.variant));
  TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, runs->chain));
  const auto deploy_active = [&] {
    return client.deploy(runs->model, runs->chain, plan, control.cancel, push_progress(control), route.shares, active.exits,
                         active.caches);
  };
  auto report = deploy_active();
  if (has_shared(active.caches)) {
    std::vector<std::string> notes = sharing_notes(active.caches, runs->chain, plan, cluster_);
    if (!report && may_refuse_sharing(report.error()) && (options_.is_unattended || is_standby)) {
      notes = {fmt::format("the cache is private{}: {}", is_standby ? " in a standby plan" : "", report.error().message)};
      for (GatedCache& cache : active.caches) cache.shared.clear();
      report = deploy_active();
      if (report && is_standby) add_note(notes.front());
    }
    const MutexLock lock(mutex_);
    if (report && !is_standby) sharing_notes_ = std::move(notes);
  }
  return report;
}

bool ModelExecutor::allows_other_cuts() const {
  return !options_.loss_check && source_gate_positions(loaded_).size() == loaded_.gates.size();
}

Status ModelExecutor::install_cut(const Plan& plan, const Cluster& nodes, dispatch::Route& route, const CancelToken& cancel) {
  const auto client = std::make_shared<ClusterClient>(transport_, nodes, options_.connect_timeout, "", options_.account);
  TIDELINE_CHECK_OK(check_room_for_cut(*client, nodes, memory_of_cut(loaded_.chain, plan), cancel));
  Control silent;
  silent.cancel = cancel;
  ActiveGates none;
  TIDELINE_CHECK_OK(deploy_cuts(*client, {plan}, silent, none));
  route.executor = executor_of(client, plan);
  route.name = route_text(cluster_, plan);
  return {};
}

Result<DeployReport> ModelExecutor::open(const AdaptiveRoute& route, const Control& control) {
  const PlanAnswer& chosen = *route.chosen;
  const auto plans = std::make_shared<adapt::ModelReplanner>(chosen.request(control.cancel), route.rate_per_s, route.codecs);
  TIDELINE_TRY(const adapt::PlanId first, plans->add(chosen.plan));
  adapt::AdaptiveOptions options{
      .cluster = cluster_, .control = {.switch_interval = route.switch_interval}, .planner = plans, .first = first};
  if (chosen.plan.result_to == ResultTo::kSource) {
    const Question question = chosen.request(control.cancel).question;
    const std::optional<double> limit = question.limits.of(Objective::kLatency);
    const auto source = static_cast<std::size_t>(cluster_.source);
    options.standbys = {.contract = {.deadline = limit ? std::optional(Millis(*limit)) : std::nullopt,
                                     .may_drop = route.may_drop && limit,
                                     .may_duplicate = loaded_.chain.noise_cut == 0},
                        .is_last_resort = question.prefers_full_model || question.objective != Objective::kLatency,
                        .workers = workers_of(cluster_.nodes[source], *chosen.request(control.cancel).cost.profiles[source])};
  }
  options.meanwhile = plan_without_slow_uploads(*plans, first, cluster_, weight_bytes_of(loaded_));
  options.observe = [this, plans](adapt::PlanId id, const InferResponse& response, std::uint32_t others) {
    plans->learn(id, response);
    return adapt::samples_of(cluster_, plans->known(id).estimate, response, others);
  };
  const auto install = [this, plans](const dispatch::CutTerms& cut, dispatch::Route& copy, const CancelToken& cancel) -> Status {
    TIDELINE_TRY(copy.plan, plans->add(with_last_cut(plans->known(copy.plan).plan, cut.blocks, cut.codec)));
    const adapt::KnownPlan& moved = plans->known(copy.plan);
    return install_cut(moved.plan, adapt::route_of(cluster_, moved.estimate), copy, cancel);
  };
  if (allows_other_cuts())
    options.add_cuts = [this, plans, install, rate = route.rate_per_s,
                        has_codec = !route.codecs.empty()](dispatch::Route& added) {
      added.terms.cuts = adapt::route_cuts(loaded_.chain, plans->known(added.plan).plan, plans->request(), rate, has_codec);
      added.terms.cuts.installs_ahead = options_.is_unattended;
      added.install_cut = install;
    };
  reporters_ = {.plans = plans};
  const auto plan_of = [this, plans](adapt::PlanId id) {
    return std::pair(plans->known(id).plan, adapt::route_of(cluster_, plans->known(id).estimate));
  };
  return open_controlled(std::move(options), plan_of, control);
}

Result<DeployReport> ModelExecutor::open(const FailOverRoute& route, const Control& control) {
  const PlanAnswer& chosen = *route.chosen;
  const auto plans = std::make_shared<adapt::RankedPlans>(cluster_);
  const auto add = [&](const Plan& plan) {
    const auto predicted = chosen.is_predicted ? estimate(chosen.inputs.cost(chosen.cluster), plan) : Error();
    plans->add(plan, plan_label(cluster_, outline_of(loaded_, plan), plan), predicted ? std::optional(*predicted) : std::nullopt);
  };
  add(chosen.plan);
  if (const auto standby = source_standby(chosen, loaded_, cluster_)) add(*standby);
  adapt::AdaptiveOptions options{.cluster = cluster_, .control = {.switch_interval = route.switch_interval}, .planner = plans};
  // Speed decides nothing here. A sample only tells the controller that the link works, and so needs no probe.
  options.observe = [plans](adapt::PlanId id, const InferResponse& response, std::uint32_t) {
    std::vector<adapt::Sample> samples;
    for (const std::uint32_t link : plans->known(id).links)
      if (response.stages.size() > 1) samples.push_back({adapt::Sample::Kind::kBandwidth, link, 1});
    return samples;
  };
  reporters_ = {.ranked = plans};
  const auto plan_of = [this, plans](adapt::PlanId id) { return std::pair(plans->known(id).plan, cluster_); };
  return open_controlled(std::move(options), plan_of, control);
}

Result<DeployReport> ModelExecutor::open_controlled(adapt::AdaptiveOptions options, const PlanOnNodes& plan_of,
                                                    const Control& control) {
  const adapt::PlanId first = options.first;
  const Plan first_plan = plan_of(first).first;
  TIDELINE_TRY(const ActiveGates active, gates_for(route_features(first_plan).set(Feature::kAdapt)));
  const auto installations = std::make_shared<Installations>(control);
  options.sample = borrow_inputs(loaded_.sample);
  options.name = fmt::format("model '{}'", loaded_.model.name());
  options.install = [=, this](adapt::PlanId id, const CancelToken& cancel) -> Result<std::shared_ptr<Executor>> {
    const std::pair<Plan, Cluster> placed = plan_of(id);
    const Plan& plan = placed.first;
    const auto client =
        std::make_shared<ClusterClient>(transport_, placed.second, options_.connect_timeout, "", options_.account);
    ActiveGates gates = active;
    gates.caches = standby_caches(active.caches, loaded_.chain, plan, first_plan, cluster_);
    TIDELINE_CHECK_OK(
        installations->add(cancel, [&](const Control& own) { return deploy_cuts(*client, {plan}, own, gates, id != first); }));
    return executor_of(client, plan);
  };
  TIDELINE_TRY(reporters_.adaptive, adapt::AdaptiveExecutor::open(transport_, std::move(options), control.cancel));
  TIDELINE_CHECK_OK(tally_->follow(first_plan, cluster_, active));
  // The bytes that a gate saves depend on the plan, and so does the form in which a camera's frames travel best.
  const auto follow = [this, plan_of, active,
                       followed = std::make_shared<std::atomic<adapt::PlanId>>(first)](InferResponse& response) {
    if (followed->exchange(response.plan) == response.plan) return;
    const Plan plan = plan_of(response.plan).first;
    (void)tally_->follow(plan, cluster_, active);
    // The next frame may take the planned cut again.
    if (std::ranges::all_of(response.stages, [](const StageReport& stage) { return stage.work == 1; })) follow_input_form(plan);
  };
  use(std::make_shared<Amended>(reporters_.adaptive, follow), active);
  follow_input_form(first_plan);
  return installations->finish();
}

Result<DeployReport> ModelExecutor::open(const DeadlineRoute& route, const Control& control) {
  const PlanAnswer& chosen = *route.chosen;
  TIDELINE_TRY(const ActiveGates active, gates_for(route_features(chosen.plan).set(Feature::kExitDeadline)));
  const auto installations = std::make_shared<Installations>(control);
  const auto install = [this, installations](const Plan& plan, const Cluster& nodes,
                                             const CancelToken& cancel) -> Result<std::shared_ptr<Executor>> {
    TIDELINE_TRY(const Chain* chain, chain_to(loaded_, plan.exit.value_or("")));
    TIDELINE_CHECK_OK(options_.policy.check_plan(plan, cluster_, *chain));
    const auto client = std::make_shared<ClusterClient>(transport_, nodes, options_.connect_timeout, "", options_.account);
    TIDELINE_CHECK_OK(installations->add(
        cancel, [&](const Control& own) { return client->deploy(loaded_.model, *chain, plan, own.cancel, push_progress(own)); }));
    const auto exit = std::ranges::find(endings_, chain, &GatedExit::chain);
    const auto ending = static_cast<std::uint8_t>(exit == endings_.end() ? 0 : exit - endings_.begin() + 1);
    return std::shared_ptr<Executor>(std::make_shared<Amended>(std::make_shared<CutExecutor>(client),
                                                               [ending](InferResponse& response) { response.ending = ending; }));
  };
  TIDELINE_TRY(reporters_.by_deadline,
               DeadlineExecutor::open(transport_, cluster_, chosen, route.deadline, route.codecs, install, control.cancel));
  tally_->follow(Program(), active);
  use(reporters_.by_deadline, active);
  return installations->finish();
}

void ModelExecutor::follow_input_form(const Plan& plan) {
  const bool is_local = is_own_host(cluster_.nodes[static_cast<std::size_t>(cluster_.source)].host);
  const bool has_budget = options_.loss_check != nullptr;
  takes_pixels_ = (is_local || has_budget) && takes_scaled_pixels(loaded_, plan, cluster_, has_budget);
}

void ModelExecutor::use(std::shared_ptr<Executor> executor, const ActiveGates& active) {
  takes_pixels_ = false;
  const bool is_staged = options_.first_stage == FirstStagePlace::kBeforeRoutes;
  const std::string source = cluster_.nodes.empty() ? "local" : cluster_.nodes[static_cast<std::size_t>(cluster_.source)].name;
  std::shared_ptr<Executor> watched =
      options_.watched(is_staged ? behind_first_stage(executor, options_.loss_check, source) : executor);
  const MutexLock lock(mutex_);
  // The previous ones are destroyed after the lock.
  executor_.swap(executor);
  watched_.swap(watched);
  is_gated_ = !active.at_source.empty();
}

Result<std::unique_ptr<Executor::Pending>> ModelExecutor::start(const InferRequest& request) {
  std::shared_ptr<Executor> executor;
  bool is_gated = false;
  {
    const MutexLock lock(mutex_);
    executor = watched_;
    is_gated = is_gated_;
  }
  TIDELINE_TRY(auto pending, is_gated ? source_gates_->start(executor, request) : executor->start(request));
  // A group's exits are not those of this model, and its results name them already.
  if (reporters_.group) return pending;
  return std::unique_ptr<Pending>(std::make_unique<Counted>(*tally_, std::move(executor), std::move(pending)));
}

std::uint32_t ModelExecutor::max_in_flight() const {
  const MutexLock lock(mutex_);
  return executor_->max_in_flight();
}

Result<InferResponse> ModelExecutor::warm_up(const InferRequest& request) {
  Result<InferResponse> response = ungated()->run(request);
  if (response) tally_->learn(*response);
  return response;
}

std::vector<std::string> ModelExecutor::notes() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> notes = notes_;
  notes.insert(notes.end(), sharing_notes_.begin(), sharing_notes_.end());
  return notes;
}

}  // namespace tideline
