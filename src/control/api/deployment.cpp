#include "control/api/deployment.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "control/api/caller_inputs.h"
#include "control/api/request_model.h"
#include "control/api/site_profiles.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "models/engine/engine_rules.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/inputs.h"
#include "models/load/load.h"
#include "models/load/multi_view.h"
#include "models/load/unsplit.h"
#include "models/load/variants.h"
#include "net/authority/renewer.h"
#include "net/transport/tls.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"
#include "planning/profile/variant_profiles.h"
#include "runtime/deploy/model_executor.h"
#include "runtime/events/model_signature.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {
namespace {

// run() returns outputs. A node that keeps them is asked for them; `nowhere`, and gates, leave nothing to fetch.
bool can_follow_result_to(std::string_view place, const LoadedModel& loaded) {
  return place == ResultTo::kSource.place ||
         (place != ResultTo::kNowhere.place && loaded.gates.empty() && loaded.chain.state.empty());
}

std::vector<Deployment::Placed> placement_of(const PlanAnswer& chosen) {
  std::vector<Deployment::Placed> placed;
  if (chosen.plan.tiling && chosen.is_predicted) {
    for (const StageEstimate& stage : chosen.estimate.stages)
      if (stage.has_segment) placed.push_back({stage.node, stage.first_block, stage.last_block});
    return placed;
  }
  for (const PlanSegment& segment : chosen.plan.segments)
    placed.push_back({segment.node, segment.first_block, segment.last_block});
  return placed;
}

Status check_deployment_options(const DeploymentOptions& options) {
  const auto refused = [](std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; };
  if (options.timeout.count() <= 0) return refused("a timeout must be above 0");
  if (options.cluster.empty()) {
    for (const auto& [name, is_set] : {std::pair{"plan", !options.plan.empty()},
                                       {"cuts", !options.cuts.empty()},
                                       {"codecs", !options.codecs.empty()},
                                       {"profiles", !options.profiles.empty()},
                                       {"profiles_on_nodes", options.profiles_on_nodes},
                                       {"tiles", options.tiles != "auto" && options.tiles != "off"},
                                       {"keep_on_source", !options.keep_on_source.empty()},
                                       {"adapt", options.adapt},
                                       {"min_accuracy", options.min_accuracy.has_value()},
                                       {"deadline", options.deadline.has_value()},
                                       {"rate_per_s", options.rate_per_s != 0},
                                       {"trust", !options.trust.empty()}})
      if (is_set) return refused(fmt::format("`{}` needs a `cluster`: without one the model runs in this process", name));
    return {};
  }
  if (options.threads != 0 || options.concurrent_runs != 1)
    return refused("`threads` and `concurrent_runs` are for a model in this process: with a cluster, set them on its nodes");
  if (options.adapt && !(options.plan.empty() && options.codecs.empty()))
    return refused("`adapt` makes its own plans: leave out `plan` and `codecs`");
  if (!options.keep_on_source.empty() && !(options.plan.empty() && options.cuts.empty()))
    return refused("`keep_on_source` limits the planner: leave out `plan` and `cuts`");
  if ((options.min_accuracy || options.deadline || options.rate_per_s != 0) && !(options.plan.empty() && options.cuts.empty()))
    return refused("`min_accuracy`, `deadline` and `rate_per_s` limit the planner: leave out `plan` and `cuts`");
  if (options.rate_per_s != 0 && !options.adapt) return refused("`rate_per_s` is for re-planning: set `adapt` too");
  if (options.min_accuracy && !(*options.min_accuracy >= 0 && *options.min_accuracy <= 1))
    return refused("`min_accuracy` must be 0 to 1");
  if (options.deadline && !(options.deadline->count() > 0)) return refused("`deadline` must be above 0");
  if (options.rate_per_s != 0 && !(options.rate_per_s >= limits::kStreamRateMin && options.rate_per_s <= limits::kStreamRateMax))
    return refused(fmt::format("`rate_per_s` must be {:g} to {:g}", limits::kStreamRateMin, limits::kStreamRateMax));
  return {};
}

Question question_of(const DeploymentOptions& options) {
  Question question{.prefers_full_model = options.adapt};
  question.limits.by[static_cast<std::size_t>(Objective::kAccuracy)] = options.min_accuracy;
  if (options.deadline) question.limits.by[static_cast<std::size_t>(Objective::kLatency)] = options.deadline->count();
  return question;
}

ModelArguments model_arguments_of(const DeploymentOptions& options) {
  return {.model = options.model, .config = options.config, .shapes = options.shapes, .input = options.sample};
}

ModelExecutorOptions executor_options_of(const DeploymentOptions& options, Nanos timeout) {
  return {.connect_timeout = timeout,
          .fetches = true,
          .is_unattended = options.is_shared,
          .has_one_camera = !options.is_shared,
          .keeps_state = !options.is_shared};
}

// The frames of one stream(), with a state of their own.
class NamedSource final : public Source {
 public:
  // `has_windows`: a dropped frame is a gap.
  NamedSource(ClockSource frames, std::string name, bool has_windows)
      : frames_(std::move(frames)), name_(std::move(name)), has_windows_(has_windows) {}

  Poll poll(const CancelToken& stop) override {
    Poll polled = frames_.poll(stop);
    if (!polled.frame) return polled;
    polled.frame->info.source = name_;
    if (has_windows_) polled.frame->info.sequence = polled.frame->info.number + 1;
    return polled;
  }

 private:
  ClockSource frames_;
  const std::string name_;
  const bool has_windows_;
};

Nanos bounded_timeout(Millis timeout) {
  return std::chrono::duration_cast<Nanos>(std::min<Millis>(timeout, limits::kRequestDeadlineMax));
}

// A node that cannot be asked is left out, with a note. `transport` and `notes` must outlive the result.
FindProfiles profile_on_nodes(const std::string& cluster_file, Transport& transport, std::vector<std::string>& notes) {
  return [folder = profiles_folder(cluster_file), &transport, &notes](
             const Cluster& cluster, const std::vector<std::size_t>& nodes, const PlanInputArguments& arguments,
             const LoadedModel& loaded, const Control& control) -> Result<std::vector<std::string>> {
    const SiteProfileOptions options{.folder = folder,
                                     .time = Millis{arguments.profile_seconds * 1e3},
                                     .codecs = arguments.codecs,
                                     .policy = arguments.policy};
    const auto found = site_profiles(cluster, nodes, arguments.model, loaded, transport, options, control);
    if (!found && found.error().code == ErrorCode::kCancelled) return found.error();
    const auto note = [&](const Error& error) { notes.push_back(error.message + "; this host was profiled instead"); };
    std::vector<std::string> files(nodes.size());
    if (!found) note(found.error());
    for (std::size_t i = 0; found && i < nodes.size(); ++i) {
      const SiteProfile& profile = (*found)[i];
      if (profile.error)
        note(*profile.error);
      else
        files[i] = profile.file;
    }
    return files;
  };
}

}  // namespace

struct Deployment::State {
  LoadedModel loaded;
  Nanos timeout{0};
  PlanAnswer chosen = {};
  std::vector<std::string> notes = {};
  std::vector<Placed> placed = {};
  std::vector<TensorSpec> inputs = {};
  std::vector<TensorSpec> outputs = {};
  ModelSignature signature = {};
  std::size_t source = 0;  // among the cluster's nodes
  // In this order: the model ends before its transport.
  std::unique_ptr<Transport> transport = nullptr;
  std::shared_ptr<ModelExecutor> model = nullptr;
  AdaptiveDeployment adaptive = {};
  std::unique_ptr<ClusterClient> prober = nullptr;  // of the source node; null without a cluster
  CallerInputs of_caller = {};
  std::vector<Tensor> sample = {};  // where the caller gives only some of the model's inputs
  std::size_t kept_outputs = 0;     // the last ones: the state
  std::atomic<bool> resets_state = false;
  std::atomic<std::uint64_t> streams = 0;

  static Result<std::unique_ptr<State>> open_here(const DeploymentOptions& options, const Control& control);
  static Result<std::unique_ptr<State>> open_on_cluster(const DeploymentOptions& options, const Control& control);

  Status check(const std::vector<Tensor>& given) const {
    if (given.size() != inputs.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("the model has {} inputs, not {}", inputs.size(), given.size())};
    for (std::size_t i = 0; i < given.size(); ++i) {
      const TensorSpec& spec = given[i].spec;
      const auto agrees = [](std::int64_t declared, std::int64_t dim) { return declared == kUnknownDim || declared == dim; };
      if (spec.dtype != inputs[i].dtype ||
          (has_rank(inputs[i].shape) && !std::ranges::equal(inputs[i].shape, spec.shape, agrees)))
        return Error{ErrorCode::kInvalidArgument, fmt::format("input '{}' must be {}, not {}", printable(inputs[i].name),
                                                              describe(inputs[i]), describe(spec))};
    }
    return {};
  }

  Answer answer_of(InferResponse response) const {
    std::vector<Transfer> transfers;
    for (std::size_t i = 0; i + 1 < response.stages.size(); ++i)
      if (const StageReport& stage = response.stages[i]; stage.bytes > 0 && stage.node != response.stages[i + 1].node)
        transfers.push_back({stage.node, response.stages[i + 1].node, stage.bytes});
    return {.outputs = std::move(response.outputs),
            .latency = response.latency,
            .left_by = response.gate ? name_of(loaded.gates[*response.gate]) : "",
            .exit = response.origin.exit.empty() ? chosen.plan.exit.value_or("") : response.origin.exit,
            .is_repeated = response.origin.is_repeated,
            .age = response.origin.age,
            .transfers = std::move(transfers),
            .variant = std::move(response.origin.variant),
            .is_shared = response.origin.is_shared};
  }
};

Result<std::unique_ptr<Deployment::State>> Deployment::State::open_here(const DeploymentOptions& options,
                                                                        const Control& control) {
  const EngineOptions engine{
      .threads = options.threads == 0 ? std::min(allowed_cores(), limits::kEngineThreadsMax) : options.threads,
      .concurrent_runs = options.concurrent_runs};
  TIDELINE_CHECK_OK(check_engine_options(engine));
  const ModelArguments arguments = model_arguments_of(options);
  const bool needs_probe = !options.config.empty() || !options.sample.empty();
  TIDELINE_TRY(RequestModel model,
               needs_probe ? load_request_model(arguments, options.dynamic_shapes, control) : load_uncut_model(arguments));
  auto state = std::unique_ptr<State>(new State{std::move(model.loaded), bounded_timeout(options.timeout)});
  state->transport = make_tcp_transport({});
  TIDELINE_TRY(state->model,
               ModelExecutor::make(state->loaded, {}, *state->transport, executor_options_of(options, state->timeout)));
  TIDELINE_CHECK_OK(state->model->deploy_here(engine, control));
  return state;
}

Result<std::unique_ptr<Deployment::State>> Deployment::State::open_on_cluster(const DeploymentOptions& options,
                                                                              const Control& control) {
  TIDELINE_TRY(Cluster cluster, read_cluster(options.cluster));
  std::shared_ptr<trust::Credentials> credentials;
  if (!options.trust.empty()) {
    TIDELINE_TRY(credentials, authority::open_renewing(options.trust));
  }
  std::unique_ptr<Transport> transport = make_node_transport(std::move(credentials));
  ModelArguments named = model_arguments_of(options);
  // Commands may have chosen a wider cut for the plan or the profiles.
  named.known_chains = known_chains(cluster, options.profiles, options.plan);
  if (!named.known_chains.empty() || options.profiles_on_nodes) named.cut_width.reset();
  TIDELINE_TRY(RequestModel model, load_request_model(std::move(named), options.dynamic_shapes, control));
  std::vector<std::string> notes;
  if (!model.note.empty()) notes.push_back(model.note);
  PlanInputArguments arguments;
  arguments.model = model.arguments;
  arguments.profiles = options.profiles;
  arguments.profile_seconds = options.profile_seconds;
  if (options.profiles_on_nodes && options.cluster != "-")
    arguments.find_profiles = profile_on_nodes(options.cluster, *transport, notes);
  const auto choose = [&](const std::string& overridden) {
    if (!overridden.empty())
      notes.push_back("`result_to: " + overridden + "` is not used: run() returns the results, at the source");
    return choose_plan(
        {.plan = options.plan,
         .cuts = options.cuts,
         .codecs = options.codecs,
         .result_to = overridden.empty() ? "" : "source",
         .rate_per_s = options.rate_per_s,
         .question = question_of(options),
         .keep_on_source = options.keep_on_source,
         .tiles = (options.adapt || has_open_inputs(model.loaded)) && options.tiles == "auto" ? "off" : options.tiles,
         .is_pipelined = true},  // for stream()
        arguments, &model.loaded, cluster, control);
  };
  TIDELINE_TRY(PlanAnswer chosen, choose(can_follow_result_to(cluster.result_to, model.loaded) ? "" : cluster.result_to));
  if (const std::string place = chosen.plan.result_to.place; !can_follow_result_to(place, model.loaded)) {
    TIDELINE_TRY(chosen, choose(place));
  }
  if (!chosen.why_not.empty()) return Error{ErrorCode::kInfeasible, describe(chosen.why_not)};
  if (chosen.plan.tiling && has_open_inputs(model.loaded))
    return Error{ErrorCode::kUnsupported, "tiles and strips need inputs of one size: set `shapes`, or use a plan with cuts"};
  auto state = std::unique_ptr<State>(
      new State{std::move(model.loaded), bounded_timeout(options.timeout), std::move(chosen), std::move(notes)});
  state->transport = std::move(transport);
  state->prober = std::make_unique<ClusterClient>(*state->transport, cluster, state->timeout);
  state->source = static_cast<std::size_t>(cluster.source);
  state->placed = placement_of(state->chosen);
  ModelExecutorOptions executor = executor_options_of(options, state->timeout);
  executor.policy.kept_blocks = state->chosen.question.keep_on_source.value_or(0);
  TIDELINE_TRY(state->model, ModelExecutor::make(state->loaded, cluster, *state->transport, executor));
  DeployReport report;
  if (options.adapt) {
    TIDELINE_TRY(state->adaptive,
                 state->model->deploy_adaptive(state->chosen, {options.switch_interval, options.rate_per_s}, control, report));
  } else {
    TIDELINE_TRY(report, state->model->deploy(state->chosen.plan, {}, control));
  }
  return state;
}

Deployment::Deployment(std::unique_ptr<State> state) : state_(std::move(state)) {}
Deployment::Deployment(Deployment&&) noexcept = default;
Deployment& Deployment::operator=(Deployment&&) noexcept = default;
Deployment::~Deployment() = default;

Result<Deployment> Deployment::open(const DeploymentOptions& given, const Control& control) {
  TIDELINE_CHECK_OK(check_deployment_options(given));
  DeploymentOptions options = given;
  TIDELINE_CHECK_OK(hub::resolve_in_place(options.model, control));
  TIDELINE_CHECK_OK(check_single_view(options.model));
  const Status noise_used = check_noise_is_used(options.model, options.config);
  if (!noise_used && !options.cluster.empty()) return noise_used.error();
  TIDELINE_TRY(std::unique_ptr<State> state,
               options.cluster.empty() ? State::open_here(options, control) : State::open_on_cluster(options, control));
  state->of_caller = CallerInputs(state->loaded, options.is_shared);
  if (!state->of_caller.is_all()) state->sample = state->of_caller.select(copies_of(state->loaded.sample));
  state->inputs = state->of_caller.select(request_inputs(state->loaded));
  state->outputs = request_outputs(state->loaded);
  state->kept_outputs = options.is_shared ? 0 : state->loaded.chain.state.size();
  state->outputs.resize(state->outputs.size() - state->kept_outputs);
  state->signature = signature_of(state->loaded);
  state->signature.image_input = state->of_caller.position(state->signature.image_input);
  if (options.is_shared && !state->loaded.chain.state.empty())
    state->notes.emplace_back(
        "requests name no source, so each client carries the `state`: it sends zeros first, and then the previous state outputs");
  if (!noise_used) state->notes.push_back(noise_used.error().message);
  for (std::string& note : state->model->notes()) state->notes.push_back(std::move(note));
  if (!state->loaded.variants.empty() && !options.min_accuracy && state->chosen.plan.variant.empty())
    state->notes.emplace_back("the variants of model.yaml are not used: they need a cluster and a minimum accuracy");
  for (const LoadedVariant& variant : state->loaded.variants)
    if (options.min_accuracy && variant.loaded && variant_profile(state->chosen.profile(), variant.name) == nullptr)
      state->notes.push_back(fmt::format("the variant '{}' is not used: a profile has no data for it", variant.name));
  return Deployment(std::move(state));
}

const std::vector<TensorSpec>& Deployment::inputs() const { return state_->inputs; }

const std::vector<TensorSpec>& Deployment::outputs() const { return state_->outputs; }

std::optional<std::size_t> Deployment::image_input() const {
  const auto image = picture_tensor(state_->loaded.chain);
  return image ? std::optional(state_->of_caller.position(*image)) : std::nullopt;
}

std::optional<std::size_t> Deployment::sound_input() const {
  const Chain& chain = state_->loaded.chain;
  if (!chain.signal || !chain.signal->is_sound()) return std::nullopt;
  return state_->of_caller.position(*signal_tensor(chain));
}

const ModelSignature& Deployment::signature() const { return state_->signature; }

const std::vector<Deployment::Placed>& Deployment::placed() const { return state_->placed; }

std::optional<Millis> Deployment::predicted() const {
  if (!state_->chosen.is_predicted) return std::nullopt;
  return state_->chosen.estimate.latency;
}

std::vector<Deployment::Switch> Deployment::switches() const {
  std::vector<Switch> switches;
  if (!state_->adaptive.executor) return switches;
  const adapt::AdaptReport report = state_->adaptive.executor->report();
  for (const adapt::Switch& one : report.switches) switches.push_back({one.at, one.from, one.to, one.why, one.downtime});
  return switches;
}

std::uint64_t Deployment::retries() const { return state_->adaptive.executor ? state_->adaptive.executor->report().retries : 0; }

bool Deployment::is_ready() const {
  constexpr std::chrono::seconds kProbeTimeout{2};
  if (state_->adaptive.executor && !state_->adaptive.executor->active()) return false;
  // Adaptation keeps the last plan when the source is down, since no other could replace it.
  return !state_->prober || state_->prober->status(state_->source, std::chrono::steady_clock::now() + kProbeTimeout).has_value();
}

const std::vector<std::string>& Deployment::notes() const { return state_->notes; }

const std::vector<Tensor>& Deployment::sample() const {
  return state_->of_caller.is_all() ? state_->loaded.sample : state_->sample;
}

std::vector<Tensor> Deployment::copy_of_sample() const { return copies_of(sample()); }

Result<std::vector<Tensor>> Deployment::read(const std::string& file) const {
  TIDELINE_TRY(std::vector<Tensor> inputs, read_input(state_->loaded, file));
  return state_->of_caller.select(std::move(inputs));
}

Result<std::vector<Tensor>> Deployment::read_bytes(std::string_view bytes) const {
  TIDELINE_TRY(std::vector<Tensor> inputs, read_input_bytes(state_->loaded, bytes, "the input"));
  return state_->of_caller.select(std::move(inputs));
}

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) const {
  return run(inputs, state_->timeout, cancel);
}

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, Millis timeout, const CancelToken& cancel) const {
  if (!(timeout.count() > 0)) return Error{ErrorCode::kInvalidArgument, "a timeout must be above 0"};
  TIDELINE_CHECK_OK(state_->check(inputs));
  const SharedInputs complete =
      state_->of_caller.is_all() ? borrow_inputs(inputs) : share_inputs(state_->of_caller.complete(copies_of(inputs)));
  TIDELINE_TRY(InferResponse response, state_->model->run({.inputs = complete,
                                                           .frame = {.arrived = std::chrono::steady_clock::now(),
                                                                     .follows_gap = state_->resets_state.exchange(false)},
                                                           .timeout = bounded_timeout(timeout),
                                                           .cancel = cancel}));
  return state_->answer_of(std::move(response));
}

void Deployment::reset_state() const { state_->resets_state = true; }

Result<Deployment::StreamResult> Deployment::stream(const StreamOptions& options,
                                                    const std::function<Result<std::vector<Tensor>>(std::uint64_t)>& source,
                                                    const std::function<Status(std::uint64_t, Answer)>& sink,
                                                    const CancelToken& cancel) const {
  StreamResult result;
  const SourceOptions pace{.rate_per_s = options.rate_per_s,
                           .drop = options.drop_oldest ? DropRule::kOldest : DropRule::kNone,
                           .frames = options.frames};
  const auto read_inputs_of = [&](std::uint64_t number) -> Result<SharedInputs> {
    TIDELINE_TRY(std::vector<Tensor> inputs, source(number));
    TIDELINE_CHECK_OK(state_->check(inputs));
    return share_inputs(state_->of_caller.complete(std::move(inputs)));
  };
  const PipelineEnd end = run_pipeline(
      {.source = std::make_shared<NamedSource>(ClockSource(pace, std::chrono::steady_clock::now(), read_inputs_of),
                                               std::to_string(++state_->streams), state_->loaded.chain.signal.has_value()),
       .executor = state_->model,
       .in_flight = std::min(options.in_flight, limits::kStreamInFlightMax),
       .timeout = state_->timeout,
       .cancel = cancel},
      [&](Completion& done) {
        if (!done.response) return options.on_error(done.request.frame.number, done.response.error());
        ++result.answers;
        // A frame with a rate may have waited for its turn.
        if (options.rate_per_s > 0) done.response->latency = done.latency();
        return sink(done.request.frame.number, state_->answer_of(std::move(*done.response)));
      },
      options.on_error ? OnFailure::kContinue : OnFailure::kEnd);
  result.dropped = end.dropped;
  if (end.error) return *end.error;
  return result;
}

Result<std::vector<Tensor>> Deployment::run_unsplit(const std::vector<Tensor>& inputs) const {
  TIDELINE_TRY(const LoadedModel* planned, variant_of(state_->loaded, state_->chosen.plan.variant));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(*planned));
  if (state_->of_caller.is_all()) return unsplit.run(inputs, {});
  TIDELINE_CHECK_OK(state_->check(inputs));
  TIDELINE_TRY(std::vector<Tensor> outputs, unsplit.run(state_->of_caller.complete(copies_of(inputs)), {}));
  outputs.resize(outputs.size() - state_->kept_outputs);
  return outputs;
}

}  // namespace tideline
