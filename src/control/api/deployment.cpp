#include "control/api/deployment.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "control/api/budgeted_run.h"
#include "control/api/caller_inputs.h"
#include "control/api/hosted_task.h"
#include "control/api/open_deployment.h"
#include "control/api/request_model.h"
#include "control/api/task_events.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/endpoints/sink_options.h"
#include "core/tensor/lists.h"
#include "models/load/inputs.h"
#include "models/load/load.h"
#include "models/load/real_inputs.h"
#include "models/load/unsplit.h"
#include "models/load/variants.h"
#include "models/model/file_facts.h"
#include "net/access/node_access.h"
#include "planning/choose/layer_text.h"
#include "planning/profile/variant_profiles.h"
#include "planning/task/options.h"
#include "runtime/events/model_signature.h"
#include "runtime/executors/private_executor.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {
namespace {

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

Millis busy_time_of(const InferResponse& response) {
  // The stages lack the work of a second model, and of tiles.
  if (response.stages.empty() || response.second || response.details.has_value()) return response.latency;
  std::map<std::string_view, Millis> by_node;
  Millis most{0};
  for (const StageReport& stage : response.stages)
    most = std::max({most, by_node[stage.node] += stage.decode + stage.compute + stage.encode, stage.receive + stage.back});
  return most;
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

Result<std::unique_ptr<HostedTask>> plan_and_host(Task& task, Hosting& hosting, const TaskCaller& caller) {
  if (task.spec.choice.lossy) {
    TIDELINE_TRY(hosting.loss_check, open_loss_check(task, caller.control.cancel));
  }
  while (true) {
    TIDELINE_CHECK_OK(plan_task(task, caller));
    hosting.nodes = task.cluster;
    auto hosted = HostedTask::open(task, hosting, caller.control);
    if (hosted || !avoid_missing_feature(task, hosted.error(), caller)) return hosted;
  }
}

// Notes reach the caller only after a success, and a source that no option names may be the cause of the failure.
Error with_source(Error error, const Task& task) {
  const auto source = static_cast<std::size_t>(task.cluster.source);
  if (source != 0 && task.spec.source.empty() && error.reason != ErrorReason::kOtherVersion)
    error.message += fmt::format(" (requests start at '{}'; --source chooses another node)", task.cluster.nodes[source].name);
  return error;
}

void note_unused(const Task& task, const TaskCaller& caller) {
  const bool allows_variants = task.spec.choice.question.limits.of(Objective::kAccuracy).has_value();
  if (task.spec.is_shared && !task.loaded.chain.state.empty())
    caller.note(
        "requests name no source, so each client carries the `state`: it sends zeros first, and then the previous state outputs");
  if (!task.loaded.variants.empty() && !allows_variants && task.chosen.plan.variant.empty())
    caller.note("the variants of model.yaml are not used: they need a minimum accuracy");
  for (const LoadedVariant& variant : task.loaded.variants)
    if (allows_variants && variant.loaded && !task.spec.cluster.empty() &&
        variant_profile(task.chosen.profile(), variant.name) == nullptr)
      caller.note(fmt::format("the variant '{}' is not used: a profile has no data for it", variant.name));
}

}  // namespace

struct Deployment::State {
  explicit State(std::unique_ptr<const Task> planned) : task(std::move(planned)) {}
  ~State() {
    if (!own_publisher) return;
    for (const std::string& line : publisher->finish()) log(LogLevel::kInfo, "events to " + line);
    log_sink_news();
  }
  State(const State&) = delete;
  State& operator=(const State&) = delete;

  const std::unique_ptr<const Task> task;
  const LoadedModel& loaded = task->loaded;
  const PlanAnswer& chosen = task->chosen;
  const Nanos timeout = bounded_timeout(task->spec.timeout);
  const std::vector<Placed> placed = placement_of(chosen);
  std::vector<std::string> notes = {};
  std::vector<TensorSpec> inputs = {};
  std::vector<TensorSpec> outputs = {};
  ModelSignature signature = {};  // for the caller's inputs; that of `events` is for all
  EventSource events = {};
  std::unique_ptr<EventPublisher> own_publisher = nullptr;
  EventPublisher* publisher = nullptr;
  // One of the two.
  std::shared_ptr<const HostedTask> hosted = nullptr;
  std::shared_ptr<BudgetedRun> budgeted = nullptr;
  const std::unique_ptr<Transport> transport = make_node_transport(task->access);
  std::unique_ptr<ClusterClient> prober = nullptr;  // null without a cluster
  CallerInputs of_caller = {};
  // For a request without the optional inputs.
  CallerInputs of_short_request = {};
  std::vector<TensorSpec> required_inputs = {};
  std::vector<Tensor> sample = {};  // where the caller gives only some of the model's inputs
  std::size_t kept_outputs = 0;     // the last ones: the state
  std::atomic<bool> resets_state = false;
  std::atomic<std::uint64_t> streams = 0;
  std::atomic<std::uint64_t> requests = 0;  // of run()

  std::shared_ptr<Executor> executor() const { return budgeted ? budgeted : hosted->executor(); }

  // Null without re-planning.
  std::shared_ptr<const adapt::AdaptiveExecutor> adaptive() const {
    const std::shared_ptr<const HostedTask> present = budgeted ? budgeted->hosted() : hosted;
    return {present, present->model().reporters().adaptive.get()};
  }

  void log_sink_news() const {
    for (const std::string& line : publisher->take_news()) log(LogLevel::kWarning, line);
  }

  std::optional<ModelResult> result_of(const InferRequest& request, const InferResponse& response) const {
    if (signature.steps.empty() && signature.named_values.empty()) return std::nullopt;
    std::vector<TensorView> results = views_of(response.outputs);
    results.resize(results.size() - std::min(results.size(), loaded.chain.state.size() - kept_outputs));
    ModelResult result = decode_result(events.signature, results, seen_pictures(events.signature, *request.inputs));
    if (!is_decoded(result)) return std::nullopt;
    return with_second_results(std::move(result), response.second.get());
  }

  // Of the inputs that were read from one file, so that no synthetic value of the sample runs beside its data.
  std::vector<Tensor> for_caller(std::vector<Tensor> read) const {
    const std::vector<std::string> unsupplied = unsupplied_inputs(loaded);
    for (Tensor& input : read)
      if (std::ranges::count(unsupplied, input.spec.name) > 0) input.spec.dtype = DType::kUndefined;
    return of_caller.select(std::move(read));
  }

  const CallerInputs& form_of(const std::vector<Tensor>& given) const {
    return given.size() == inputs.size() ? of_caller : of_short_request;
  }

  Status check(const std::vector<Tensor>& given) const {
    const std::vector<TensorSpec>& specs = given.size() == required_inputs.size() ? required_inputs : inputs;
    if (given.size() != specs.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("the model has {} inputs, not {}", inputs.size(), given.size())};
    for (std::size_t i = 0; i < given.size(); ++i) {
      const TensorSpec& spec = given[i].spec;
      if (spec.dtype == DType::kUndefined)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("input '{}' has no value: give one, or list it under `constants` in model.yaml",
                                 printable(specs[i].name))};
      const auto agrees = [](std::int64_t declared, std::int64_t dim) { return declared == kUnknownDim || declared == dim; };
      if (spec.dtype != specs[i].dtype || (has_rank(specs[i].shape) && !std::ranges::equal(specs[i].shape, spec.shape, agrees)))
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("input '{}' must be {}, not {}", printable(specs[i].name), describe(specs[i]), describe(spec))};
    }
    return {};
  }

  // Also publishes it.
  Answer answer_of(const InferRequest& request, InferResponse response) const {
    if (publisher != nullptr) {
      publisher->publish(events, request, response, response.latency);
      log_sink_news();
    }
    std::optional<ModelResult> result = result_of(request, response);
    const Millis busy = busy_time_of(response);
    std::vector<Transfer> transfers;
    for (std::size_t i = 0; i + 1 < response.stages.size(); ++i)
      if (const StageReport& stage = response.stages[i]; stage.bytes > 0 && stage.node != response.stages[i + 1].node)
        transfers.push_back({stage.node, response.stages[i + 1].node, stage.bytes});
    return {.outputs = std::move(response.outputs),
            .latency = response.latency,
            .left_by = response.gate ? name_of(loaded.gates[*response.gate]) : "",
            .exit = response.origin.exit,
            .is_repeated = response.origin.is_repeated,
            .age = response.origin.age,
            .transfers = std::move(transfers),
            .variant = std::move(response.origin.variant),
            .is_shared = response.origin.is_shared,
            .result = std::move(result),
            .route = std::move(response.route),
            .busy = busy};
  }
};

Deployment::Deployment(std::unique_ptr<State> state) : state_(std::move(state)) {}
Deployment::Deployment(Deployment&&) noexcept = default;
Deployment& Deployment::operator=(Deployment&&) noexcept = default;
Deployment::~Deployment() = default;

Result<Deployment> open_deployment(const TaskSpec& spec, const TaskCaller& caller, const SharedEvents& shared) {
  std::vector<std::string> notes;
  TaskCaller noting = caller;
  noting.note = [&](const std::string& note) { notes.push_back(respelled(note, spec.entry)); };
  TIDELINE_TRY(auto sinks, answers::parse_sink_options(spec.events));
  TIDELINE_TRY(std::unique_ptr<Task> planned, load_task(spec, noting));
  std::vector<std::string> optional_inputs;
  if (spec.dynamic_shapes) {
    TIDELINE_TRY(optional_inputs, free_sampled_inputs(planned->spec.inputs.model, planned->loaded));
  }
  Hosting hosting;
  auto hosted = plan_and_host(*planned, hosting, noting);
  if (!hosted) return with_source(hosted.error(), *planned);
  auto state = std::make_unique<Deployment::State>(std::move(planned));
  state->hosted = std::move(*hosted);
  const Task& task = *state->task;
  if (shared.publisher == nullptr) {
    TIDELINE_TRY(state->own_publisher, open_task_publisher(std::move(sinks), task.spec.inputs.model.model));
  }
  state->publisher = shared.publisher != nullptr ? shared.publisher : state->own_publisher.get();
  TIDELINE_TRY(state->events, event_source_of(task, state->publisher));
  if (shared.publisher != nullptr) state->events.task = task_name_of(shared.task + ".onnx");
  if (!spec.cluster.empty()) state->prober = std::make_unique<ClusterClient>(*state->transport, task.cluster, state->timeout);
  state->of_caller = CallerInputs(state->loaded, spec.is_shared);
  if (!state->of_caller.is_all()) state->sample = state->of_caller.select(copies_of(state->loaded.sample));
  state->inputs = state->of_caller.select(request_inputs(state->loaded));
  state->of_short_request = CallerInputs(state->loaded, spec.is_shared, optional_inputs);
  state->required_inputs = state->of_short_request.select(request_inputs(state->loaded));
  state->outputs = request_outputs(state->loaded);
  state->kept_outputs = spec.is_shared ? 0 : state->loaded.chain.state.size();
  state->outputs.resize(state->outputs.size() - state->kept_outputs);
  state->signature = signature_of(state->loaded);
  state->signature.image_input = state->of_caller.position(state->signature.image_input);
  for (const std::string& note : state->hosted->model().notes()) noting.note(note);
  note_unused(task, noting);
  if (const FirstStageOption* const stage = task.first_stage(); stage != nullptr && stage->has_threshold())
    noting.note(fmt::format("{} answers first, in this process, and passes on about {:.0f} % of the inputs", stage->variant,
                            100 * stage->passed));
  state->notes = std::move(notes);
  if (hosting.loss_check) state->budgeted = std::make_shared<BudgetedRun>(task, std::move(state->hosted), std::move(hosting));
  return Deployment(std::move(state));
}

const std::vector<TensorSpec>& Deployment::inputs() const { return state_->inputs; }

const std::vector<TensorSpec>& Deployment::required_inputs() const { return state_->required_inputs; }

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

std::string Deployment::route() const {
  const Plan& plan = state_->chosen.plan;
  return plan.segments.empty() ? "" : plan_label(state_->task->cluster, outline_of(state_->loaded, plan), plan);
}

std::string Deployment::active_route() const {
  const std::shared_ptr<const HostedTask> hosted = state_->budgeted ? state_->budgeted->hosted() : state_->hosted;
  const auto& reporters = hosted->model().reporters();
  const std::optional<adapt::PlanId> active = reporters.adaptive ? reporters.adaptive->active() : std::nullopt;
  if (!active) return route();
  const Plan plan = reporters.ranked ? reporters.ranked->known(*active).plan : reporters.plans->known(*active).plan;
  // A later fit may have variants that the first task lacks.
  const Profile outline = outline_of(state_->loaded, plan);
  return outline.blocks.empty() ? route() : plan_label(state_->task->cluster, outline, plan);
}

std::optional<Millis> Deployment::predicted() const {
  if (!state_->chosen.is_predicted) return std::nullopt;
  return state_->chosen.estimate.latency;
}

std::optional<Millis> Deployment::predicted_period() const {
  if (!state_->chosen.is_predicted) return std::nullopt;
  return Millis(state_->chosen.estimate.bill.period_ms());
}

void Deployment::note_lost_request() const {
  if (const auto adaptive = state_->adaptive()) adaptive->note_loss();
}

std::vector<Deployment::Switch> Deployment::switches() const {
  std::vector<Switch> switches;
  const auto adaptive = state_->adaptive();
  if (!adaptive) return switches;
  const adapt::AdaptReport report = adaptive->report();
  for (const adapt::Switch& one : report.switches) switches.push_back({one.at, one.from, one.to, one.why, one.downtime});
  return switches;
}

std::uint64_t Deployment::retries() const {
  const auto adaptive = state_->adaptive();
  return adaptive ? adaptive->report().retries : 0;
}

bool Deployment::is_ready() const {
  constexpr std::chrono::seconds kProbeTimeout{2};
  if (const auto adaptive = state_->adaptive(); adaptive && !adaptive->active()) return false;
  const Task& task = *state_->task;
  const auto is_up = [&](const std::string& node) {
    return state_->prober->status(node_index(task.cluster, node), uncancellable(deadline_in(kProbeTimeout))).has_value();
  };
  if (task.two_party) return is_up(task.two_party->roles.server.name) && is_up(task.two_party->roles.dealer.name);
  // Adaptation keeps the last plan when the source is down, since no other could replace it.
  if (state_->prober && !is_up(task.cluster.nodes[static_cast<std::size_t>(task.cluster.source)].name)) return false;
  // A fixed plan has no other nodes to turn to.
  const bool is_fixed = task.spec.entry == kAtServe && !task.spec.adapts && !task.spec.exit_deadline && !task.chosen.plan.tiling;
  return !is_fixed || std::ranges::all_of(state_->placed, is_up, &Placed::node);
}

const std::vector<std::string>& Deployment::notes() const { return state_->notes; }

bool Deployment::lacks_node_profile() const {
  const Task& task = *state_->task;
  return task.lacks_node_profile || (task.second && task.second->lacks_node_profile);
}

const std::vector<Tensor>& Deployment::sample() const {
  return state_->of_caller.is_all() ? state_->loaded.sample : state_->sample;
}

std::map<std::string, std::string, std::less<>> Deployment::metadata() const { return file_facts(state_->loaded.model).metadata; }

const std::string& Deployment::model_hash() const { return model_version().hash; }
const ModelVersion& Deployment::model_version() const { return state_->loaded.version; }

std::vector<Tensor> Deployment::copy_of_sample() const { return copies_of(sample()); }

Result<std::vector<Tensor>> Deployment::read(const std::string& file) const {
  TIDELINE_TRY(std::vector<Tensor> inputs, read_input(state_->loaded, file));
  return state_->for_caller(std::move(inputs));
}

Result<std::vector<Tensor>> Deployment::read_bytes(std::string_view bytes) const {
  TIDELINE_TRY(std::vector<Tensor> inputs, read_input_bytes(state_->loaded, bytes, "the input"));
  return state_->for_caller(std::move(inputs));
}

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) const {
  return run(inputs, state_->timeout, cancel);
}

Result<Deployment::Answer> Deployment::run(const std::vector<Tensor>& inputs, Millis timeout, const CancelToken& cancel) const {
  if (!(timeout.count() > 0)) return Error{ErrorCode::kInvalidArgument, "a timeout must be above 0"};
  TIDELINE_CHECK_OK(state_->check(inputs));
  SharedInputs complete = borrow_inputs(inputs);
  if (!state_->form_of(inputs).is_all()) {
    TIDELINE_TRY(std::vector<Tensor> all, state_->form_of(inputs).complete(copies_of(inputs)));
    complete = share_inputs(std::move(all));
  }
  const InferRequest request{.inputs = complete,
                             .frame = {.number = state_->requests++,
                                       .arrived = std::chrono::steady_clock::now(),
                                       .follows_gap = state_->resets_state.exchange(false)},
                             .timeout = bounded_timeout(timeout),
                             .cancel = cancel};
  TIDELINE_TRY(InferResponse response, state_->executor()->run(request));
  return state_->answer_of(request, std::move(response));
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
    const CallerInputs& form = state_->form_of(inputs);
    TIDELINE_TRY(inputs, form.complete(std::move(inputs)));
    return share_inputs(std::move(inputs));
  };
  const PipelineEnd end = run_pipeline(
      {.source = std::make_shared<NamedSource>(ClockSource(pace, std::chrono::steady_clock::now(), read_inputs_of),
                                               std::to_string(++state_->streams), state_->loaded.chain.signal.has_value()),
       .executor = state_->executor(),
       .in_flight = std::min(options.in_flight, limits::kStreamInFlightMax),
       .timeout = state_->timeout,
       .cancel = cancel},
      [&](Completion& done) {
        if (!done.response) return options.on_error(done.request.frame.number, done.response.error());
        ++result.answers;
        // A frame with a rate may have waited for its turn.
        if (options.rate_per_s > 0) done.response->latency = done.latency();
        // The name only keeps the state of this stream apart, and is no sensor.
        done.request.frame.source.clear();
        return sink(done.request.frame.number, state_->answer_of(done.request, std::move(*done.response)));
      },
      options.on_error ? OnFailure::kContinue : OnFailure::kEnd);
  result.dropped = end.dropped;
  if (end.error) return *end.error;
  return result;
}

Result<std::vector<Tensor>> Deployment::run_unsplit(const std::vector<Tensor>& inputs) const {
  if (const auto& run = state_->task->two_party; run && !run->model.server)
    return Error{ErrorCode::kUnsupported, "run_unsplit() needs the ONNX model: a public file has no weights"};
  TIDELINE_TRY(const LoadedModel* planned, variant_of(state_->loaded, state_->budgeted ? "" : state_->chosen.plan.variant));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(*planned));
  if (state_->form_of(inputs).is_all()) return unsplit.run(inputs, {});
  TIDELINE_CHECK_OK(state_->check(inputs));
  TIDELINE_TRY(const std::vector<Tensor> all, state_->form_of(inputs).complete(copies_of(inputs)));
  TIDELINE_TRY(std::vector<Tensor> outputs, unsplit.run(all, {}));
  outputs.resize(outputs.size() - state_->kept_outputs);
  return outputs;
}

}  // namespace tideline
