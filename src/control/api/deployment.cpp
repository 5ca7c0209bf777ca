#include "control/api/deployment.h"

#include <algorithm>
#include <utility>

#include "core/base/limits.h"
#include "models/hub/resolve.h"
#include "models/load/inputs.h"
#include "models/load/load.h"
#include "models/load/multi_view.h"
#include "models/load/unsplit.h"
#include "net/transport/transport.h"
#include "planning/choose/choose.h"
#include "planning/choose/read_inputs.h"
#include "runtime/deploy/model_executor.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {
namespace {

// run() returns outputs. A node that keeps them is asked for them; `nowhere`, and gates, leave nothing to fetch.
bool can_follow_result_to(std::string_view place, const LoadedModel& loaded) {
  return place == ResultTo::kSource.place || (place != ResultTo::kNowhere.place && loaded.gates.empty());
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

}  // namespace

struct Deployment::State {
  LoadedModel loaded;
  PlanAnswer chosen;
  std::vector<std::string> notes;
  std::vector<Placed> placed = {};
  Nanos timeout{0};
  // In this order: the model ends before its transport.
  std::unique_ptr<Transport> transport = make_tcp_transport({});
  std::shared_ptr<ModelExecutor> model = nullptr;
  AdaptiveDeployment adaptive = {};

  Answer answer_of(InferResponse response) const {
    return {.outputs = std::move(response.outputs),
            .latency = response.latency,
            .left_by = response.gate ? name_of(loaded.gates[*response.gate]) : "",
            .exit = response.origin.exit,
            .is_repeated = response.origin.is_repeated,
            .age = response.origin.age};
  }
};

Deployment::Deployment(std::unique_ptr<State> state) : state_(std::move(state)) {}
Deployment::Deployment(Deployment&&) noexcept = default;
Deployment& Deployment::operator=(Deployment&&) noexcept = default;
Deployment::~Deployment() = default;

Result<Deployment> Deployment::open(const DeploymentOptions& options, const Control& control) {
  if (options.timeout.count() <= 0) return Error{ErrorCode::kInvalidArgument, "a timeout must be above 0"};
  if (options.adapt && !(options.plan.empty() && options.codecs.empty()))
    return Error{ErrorCode::kInvalidArgument, "`adapt` makes its own plans: leave out `plan` and `codecs`"};
  if (!options.keep_on_source.empty() && !(options.plan.empty() && options.cuts.empty()))
    return Error{ErrorCode::kInvalidArgument, "`keep_on_source` limits the planner: leave out `plan` and `cuts`"};
  PlanInputArguments arguments;
  arguments.model = {.model = options.model, .config = options.config, .shapes = options.shapes, .input = options.sample};
  arguments.profiles = options.profiles;
  arguments.profile_seconds = options.profile_seconds;
  TIDELINE_TRY(Cluster cluster, read_cluster(options.cluster));
  TIDELINE_CHECK_OK(hub::resolve_in_place(arguments.model.model, control));
  TIDELINE_CHECK_OK(check_single_view(arguments.model.model));
  // Commands may have chosen a wider cut for the plan or the profiles.
  arguments.model.known_chains = known_chains(cluster, options.profiles, options.plan);
  if (!arguments.model.known_chains.empty()) arguments.model.cut_width.reset();
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments.model, control));
  std::vector<std::string> notes;
  const auto choose = [&](const std::string& overridden) {
    if (!overridden.empty())
      notes.push_back("`result_to: " + overridden + "` is not used: run() returns the results, at the source");
    return choose_plan({.plan = options.plan,
                        .cuts = options.cuts,
                        .codecs = options.codecs,
                        .result_to = overridden.empty() ? "" : "source",
                        .keep_on_source = options.keep_on_source,
                        .tiles = options.adapt && options.tiles == "auto" ? "off" : options.tiles,
                        .is_pipelined = true},  // for stream()
                       arguments, &loaded, cluster, control);
  };
  TIDELINE_TRY(PlanAnswer chosen, choose(can_follow_result_to(cluster.result_to, loaded) ? "" : cluster.result_to));
  if (const std::string place = chosen.plan.result_to.place; !can_follow_result_to(place, loaded)) {
    TIDELINE_TRY(chosen, choose(place));
  }
  auto state = std::unique_ptr<State>(new State{std::move(loaded), std::move(chosen), std::move(notes)});
  state->timeout = std::chrono::duration_cast<Nanos>(std::min<Millis>(options.timeout, limits::kRequestDeadlineMax));
  state->placed = placement_of(state->chosen);
  TIDELINE_TRY(state->model, ModelExecutor::make(state->loaded, cluster, *state->transport,
                                                 {.connect_timeout = state->timeout, .fetches = true}));
  DeployReport report;
  if (options.adapt) {
    TIDELINE_TRY(state->adaptive, state->model->deploy_adaptive(state->chosen, {options.switch_interval}, control, report));
  } else {
    TIDELINE_TRY(report, state->model->deploy(state->chosen.plan, {}, control));
  }
  return Deployment(std::move(state));
}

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

const std::vector<std::string>& Deployment::notes() const { return state_->notes; }

const std::vector<Tensor>& Deployment::sample() const { return state_->loaded.sample; }

std::vector<Tensor> Deployment::copy_of_sample() const { return copies_of(state_->loaded.sample); }

Result<std::vector<Tensor>> Deployment::read(const std::string& file) const { return read_input(state_->loaded, file); }

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) const {
  TIDELINE_TRY(InferResponse response, state_->model->run({.inputs = borrow_inputs(inputs),
                                                           .frame = {.arrived = std::chrono::steady_clock::now()},
                                                           .timeout = state_->timeout,
                                                           .cancel = cancel}));
  return state_->answer_of(std::move(response));
}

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
    return share_inputs(std::move(inputs));
  };
  const PipelineEnd end = run_pipeline(
      {.source = std::make_shared<ClockSource>(pace, std::chrono::steady_clock::now(), read_inputs_of),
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
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(state_->loaded));
  return unsplit.run(inputs, {});
}

}  // namespace tideline
