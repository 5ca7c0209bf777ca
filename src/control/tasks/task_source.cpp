#include "control/tasks/task_source.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "control/tasks/posted_frames.h"
#include "control/tasks/task_feeds.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "models/load/class_scores.h"
#include "models/load/compare.h"
#include "models/load/inputs.h"
#include "models/load/synthetic_sample.h"
#include "models/load/variants.h"
#include "models/load/verdict.h"
#include "planning/choose/gated_exits.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_budget.h"
#include "planning/plan/program.h"
#include "planning/schedule/random.h"
#include "runtime/executors/private_executor.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/pipeline/live_source.h"
#include "runtime/pipeline/retrying_feed.h"

namespace tideline::fleet {
namespace {

// Requests of one source under way at once: those of two deadlines, so that a source that must be answered in time never waits.
constexpr double kDeadlinesInFlight = 2;
// Multiples of it, modulo one, are spread evenly: the phases of the sources.
constexpr double kGoldenRatio = 0.6180339887498949;
// How much more rarely than they say sources that drift send at most: in a run of half a minute everyone then meets everyone.
constexpr double kDriftMost = 0.05;
// Of requests that arise at random: a simulation of the run has the same ones.
constexpr std::uint64_t kArrivalSeed = 1;
// What a periodic task has of its gateway and uplink over what its rate needs. Its slice of the plan, which is as wide as a
// single request in a hurry needs, would let it send several times as often.
constexpr double kPeriodicRoom = 1.25;
// In the cloud requests come as their gateways let them go: a few of them may come at once.
constexpr double kCloudBurstRequests = 10;

// What a run takes at least, whatever its profile says: to wake up, to copy tensors, to look at the clock. Promises do not count
// it, so shares have it only as far as half of what nobody has reserved goes.
constexpr double kRunLeastS = 1e-3;

// Milliseconds, as parts of each node's engine, that every task has for that, and which part of them there is room for.
struct Spare {
  double least = 0;
  double reserved = 0;
  double room() const { return least <= 0 ? 0 : std::min(1.0, 0.5 * std::max(0.0, 1 - reserved) / least); }
};

Spare spare_of(const Fleet& fleet, const FleetPlan& plan, std::size_t node, double workers) {
  Spare spare;
  for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
    const FleetTaskPlan& task = plan.tasks[j];
    for (std::size_t r = 0; r < task.routes.size(); ++r) {
      const TaskRoute& route = task.routes[r];
      const bool is_gateway = route.gateway == node && route.blocks > 0;
      if (!is_gateway && route.server != node) continue;
      spare.least += kRunLeastS * rate_on(fleet.tasks[j], task.routes, route) / workers;
      spare.reserved += (is_gateway ? task.shares[r].cores : task.shares[r].server_cores) / workers;
    }
  }
  return spare;
}

std::uint32_t ppm_of(double part) {
  return static_cast<std::uint32_t>(
      std::clamp(std::floor(part * limits::kShareMax), 1.0, static_cast<double>(limits::kShareMax)));
}

std::uint32_t burst_of(Millis time) {
  return static_cast<std::uint32_t>(std::clamp(std::ceil(time.count()), 1.0, static_cast<double>(limits::kShareBurstMsMax)));
}

void share_link(wire::Share& share, double bytes_per_s, double total_bytes_per_s) {
  share.link_total_bytes_per_s =
      static_cast<std::uint64_t>(std::clamp(total_bytes_per_s, 1.0, static_cast<double>(limits::kShareLinkBytesMax)));
  share.link_bytes_per_s = std::clamp<std::uint64_t>(static_cast<std::uint64_t>(bytes_per_s), 1, share.link_total_bytes_per_s);
}

Nanos timeout_of(const FleetTask& task) { return std::chrono::duration_cast<Nanos>(task.deadline) + kGrace; }

// The model's inputs may be frames of another task, which keeps them. They serve only a task that sends them anyway, and one
// whose nodes get nothing but secret shares, and whose range a synthetic window may exceed.
std::optional<InferRequest> warm_up_of(const FleetTask& task, const ModelInputs& inputs) {
  if (task.parties || (task.frames.kind == FrameOrigin::Kind::kModel && !inputs.frames))
    return InferRequest{.inputs = borrow_inputs(inputs.values.front()), .timeout = timeout_of(task)};
  auto synthetic = synthetic_request(*inputs.loaded);
  if (!synthetic) return std::nullopt;
  return InferRequest{.inputs = share_inputs(std::move(*synthetic)), .timeout = timeout_of(task)};
}

TaskHostOptions host_options(const FleetTask& task, const ModelInputs& inputs, bool fails_over, std::shared_ptr<TilePool> tiles,
                             std::shared_ptr<LossCheck> loss_check, std::function<void()> on_shortfall, TaskAccount account) {
  Features source;
  source.set(Feature::kMixedSources, task.frames.kind == FrameOrigin::Kind::kListen);
  source.set(Feature::kCrops, task.frames.kind == FrameOrigin::Kind::kCrops);
  dispatch::DispatchOptions dispatching{.retries = fails_over,
                                        .renews_timeout = true,
                                        .outlasts_overload = fails_over && !task.frames.is_submitted(),
                                        .warms_standbys = true,
                                        .log_prefix = fmt::format("task '{}': ", task.name),
                                        .on_shortfall = std::move(on_shortfall)};
  return {.model = {.fetches = task.frames.is_submitted() || task.then || !task.answers.empty() || !inputs.references.empty(),
                    .is_unattended = true,
                    .source = source,
                    .tile_sharing =
                        task.stealing ? TileSharing{.pool = std::move(tiles), .gateway = task.stealing->gateway} : TileSharing(),
                    .policy = {.kept_blocks = task.keep_on_source},
                    .loss_check = std::move(loss_check),
                    .account = std::move(account),
                    .first_stage = picks_best_class(*inputs.loaded) ? FirstStagePlace::kOnSource : FirstStagePlace::kNowhere},
          .dispatch = std::move(dispatching),
          .warm_up = warm_up_of(task, inputs)};
}

// Of a folder of inputs, in one line: "door: 1 of 9 files was left out: ..".
std::string left_out(const FleetModel& model, const LoadedModel& loaded, const std::vector<UnreadFile>& unread) {
  // More names than fit on a line.
  constexpr std::size_t kNamedMost = 3;
  if (!is_folder(model.input)) return {};
  const auto found = stream_files(model.input, loaded);
  std::string text = found ? found->note : "";
  if (!unread.empty())
    text += fmt::format("{}{} of {} inputs cannot be read: ", text.empty() ? "" : "; ", unread.size(),
                        found ? found->files.size() : unread.size());
  for (std::size_t i = 0; i < std::min(unread.size(), kNamedMost); ++i) text += (i == 0 ? "" : ", ") + unread[i].why;
  if (unread.size() > kNamedMost) text += ", ..";
  return text.empty() ? text : fmt::format("{}: {}", model.name, text);
}

}  // namespace

bool ModelInputs::is_answer(std::uint64_t number, const RunAnswer& answer, double tolerance) const {
  if (references.empty()) return true;
  const std::vector<Tensor>& outputs = answer.outputs;
  const auto of_variant = variant_references.find(answer.origin.variant);
  const GatedAnswer& known =
      (of_variant != variant_references.end() ? of_variant->second : references)[number % references.size()];
  const auto ending = std::find_if(known.endings.begin(), known.endings.end(),
                                   [&](const GatedAnswer::Ending& one) { return one.number == answer.ending; });
  if (ending == known.endings.end() && answer.ending > 0) return false;
  const std::vector<Tensor>& reference = ending == known.endings.end() ? known.of_whole() : ending->outputs;
  if (reference.size() != outputs.size()) return false;
  for (std::size_t i = 0; i < reference.size(); ++i) {
    const Difference difference = compare(reference[i], outputs[i], narrowest, other_engine);
    if (!difference.is_within_tolerance && !(difference.relative <= tolerance)) return false;
  }
  return true;
}

Result<ModelInputs> read_inputs(const FleetModel& model, const LoadedModel& loaded, bool verify, const Control& control) {
  ModelInputs inputs{.values = {}, .references = {}, .narrowest = narrowest_float(loaded.model.graph()), .loaded = &loaded};
  inputs.private_parts = model.private_parts;
  std::vector<std::string> files{""};
  if (!model.input.empty()) {
    std::vector<UnreadFile> unread;
    TIDELINE_TRY(files, readable_files(loaded, model.input, unread, control));
    inputs.left_out = left_out(model, loaded, unread);
  }
  if (model.is_live && verify)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the frames of model '{}' come on standard input, and cannot be run a second time to verify "
                             "their results: leave --verify out",
                             model.name)};
  if (verify && !loaded.chain.state.empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the results of model '{}' depend on its `state`, and a fleet verifies each input by itself: "
                             "leave --verify out, or use `tideline local run --verify`",
                             model.name)};
  for (const std::string& file : files) {
    std::vector<Tensor>& values = inputs.values.emplace_back();
    if (file.empty()) {
      values = copies_of(loaded.sample);
    } else {
      TIDELINE_TRY(values, read_input(loaded, file));
    }
  }
  if (model.is_live) {
    TIDELINE_TRY(inputs.frames, FramePipe::open(STDIN_FILENO, [&loaded](const std::string& frame) {
                   return read_input_bytes(loaded, frame, "a frame on standard input");
                 }));
    inputs.kept_frames = std::make_shared<RetryingFeed>(inputs.frames, !loaded.chain.state.empty());
  }
  if (!verify) return inputs;
  const std::vector<GatedExit> exits = gated_exits(loaded);
  for (const LoadedModel* each : with_loaded_variants(loaded)) {
    TIDELINE_TRY(GatedReference unsplit, GatedReference::load(*each, exits, kRoundingSlack));
    for (const std::vector<Tensor>& values : inputs.values) {
      TIDELINE_TRY(GatedAnswer reference, unsplit.run(values, control.cancel));
      (each == &loaded ? inputs.references : inputs.variant_references[each->variant]).push_back(std::move(reference));
    }
    if (const DType narrowest = narrowest_float(each->model.graph());
        narrowest != DType::kUndefined && inputs.narrowest != DType::kBfloat16)
      inputs.narrowest = narrowest;
  }
  return inputs;
}

NodeShares shares_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan, std::size_t task,
                     std::size_t route) {
  const FleetTaskPlan& planned = plan.tasks[task];
  // What other models reserve promises nothing, and may be more than there is.
  if (!planned.bound) return {};
  const TaskRoute& taken = planned.routes[route];
  const FleetTask own = on_route(fleet, fleet.tasks[task], taken);
  const SitePath way = path_of(fleet.cluster, own, taken).value();
  const FleetShare& reserved = planned.shares[route];
  const double rate_hz = rate_on(own, planned.routes, taken);
  const auto name_of = [&](std::size_t node) { return fleet.cluster.nodes[node].name; };
  // A node's shares are parts of all its workers together.
  const auto engine_ppm = [&](std::size_t node, double cores) {
    const double workers = workers_of(fleet, profiles, node);
    return ppm_of((cores + kRunLeastS * rate_hz * spare_of(fleet, plan, node, workers).room()) / workers);
  };
  NodeShares shares;
  wire::Share& gateway = shares[name_of(way.gateway)];
  double cores = reserved.cores, bytes_per_s = 1e6 / 8 * reserved.mbit_s;
  if (fleet.periodic) {
    const double run_s = worker_times(fleet, profiles, fleet.tasks[task], taken).gateway_ms / 1e3;
    cores = std::min(cores, kPeriodicRoom * rate_hz * run_s);
    bytes_per_s = std::min(bytes_per_s, kPeriodicRoom * rate_hz * sparse_factor(own, taken, rate_hz) *
                                            crossing_of(fleet, profiles, own, way, taken.blocks).bytes);
  }
  if (taken.blocks > 0) gateway.compute_ppm = engine_ppm(way.gateway, cores);
  if (bytes_per_s > 0) share_link(gateway, bytes_per_s, fleet.cluster.links[way.uplink].bytes_per_s);
  const Millis burst = own.deadline + Millis(1e3 * reserved.burst_requests / rate_hz);
  gateway.burst_ms = burst_of(burst);
  if (reserved.server_cores > 0)
    shares[name_of(way.cloud)] = {.compute_ppm = engine_ppm(way.cloud, reserved.server_cores),
                                  .burst_ms = burst_of(burst + Millis(1e3 * kCloudBurstRequests / rate_hz))};
  if (way.access == SitePath::kNoLink) return shares;
  wire::Share& source = shares[name_of(own.sources[taken.source].node)];
  share_link(source, 1e6 / 8 * reserved.access_mbit_s, fleet.cluster.links[way.access].bytes_per_s);
  source.burst_ms = burst_of(burst);
  return shares;
}

TaskSource::TaskSource(FleetTask task, std::size_t source, const LoadedModel& loaded, const ModelInputs& inputs,
                       std::shared_ptr<FrameFeed> feed, Transport& transport, bool fails_over, std::shared_ptr<CropFeed> crops,
                       std::shared_ptr<TilePool> tile_pool, std::shared_ptr<LossCheck> loss_check,
                       std::function<void()> on_shortfall, TaskAccount account)
    : task_(std::move(task)),
      source_(source),
      inputs_(inputs),
      feed_(std::move(feed)),
      crops_(std::move(crops)),
      transport_(transport),
      embedded_(has_private_crops(task_) && features_of(loaded).has(Feature::kNodeGates) ? EmbeddedNode::start({})
                                                                                         : std::unique_ptr<EmbeddedNode>()),
      host_(loaded, embedded_ && *embedded_ ? (*embedded_)->transport() : transport,
            host_options(task_, inputs, fails_over, std::move(tile_pool), std::move(loss_check), std::move(on_shortfall),
                         std::move(account))),
      events_(inputs.publisher ? event_source_of(task_, "", signature_of(loaded)) : EventSource()) {}

Status TaskSource::deploy(std::vector<PlanRoute> plans, DispatchTerms terms, bool is_lowered, const Cluster& cluster,
                          const CancelToken& cancel) {
  terms.contract.may_drop = may_drop(is_lowered);
  terms.contract.keeps_late_results = !may_drop(false);
  if (is_lowered) terms.contract.period = Millis(1e3 / (task_.rate_hz * task_.sources[source_].share));
  auto seen = std::make_shared<Cluster>(cluster);
  seen->source = static_cast<NodeId>(task_.sources[source_].node);
  if (events_.source.empty()) events_.source = cluster.nodes[task_.sources[source_].node].name;
  for (PlanRoute& replica : plans)
    if (cluster.result_to != ResultTo::kSource.place) {
      TIDELINE_TRY(replica.plan, deliver_to(replica.plan, *seen, {cluster.result_to}));
    }
  for (std::size_t i = 0; i < std::min(plans.size(), terms.routes.size()); ++i)
    terms.routes[i].option = option_name(plans[i].plan);
  std::vector<ModelRoute> routes(plans.begin(), plans.end());
  if (!embedded_) return embedded_.error();
  const EmbeddedNode* const own = embedded_->get();
  if (has_private_crops(task_)) {
    // This process is the device, so not even the source's node sees a crop.
    routes = {own != nullptr ? ModelRoute(PlanRoute{own->plan_of(inputs_.loaded->chain)}) : LocalRoute{}};
  } else if (task_.parties) {
    TIDELINE_TRY(const PrivateRoles roles, roles_of(cluster, task_));
    routes = {
        PrivateRoute{std::make_shared<PrivateRun>(PrivateRun{inputs_.private_parts->model, roles, &transport_, &transport_})}};
  }
  TIDELINE_CHECK_OK(host_.apply(routes, own != nullptr ? own->cluster() : *seen, {.cancel = cancel}, std::move(terms)));
  const MutexLock lock(mutex_);
  cluster_ = std::move(seen);
  return {};
}

bool TaskSource::may_drop(bool is_lowered) const {
  if (dynamic_cast<PostedFrames*>(feed_.get()) != nullptr || dynamic_cast<CropFeed*>(feed_.get()) != nullptr) return false;
  // A queue applies the task's drop rule itself, and with `none` nothing else may drop its frames.
  if (feed_ && feed_->counts_every_frame()) return is_lowered && task_.drop != "none";
  if (feed_ && feed_ == inputs_.kept_frames) return false;
  if (is_lowered) return true;
  // A dropped frame would reset the state, which must outlast the backlog of a fail-over.
  if (!inputs_.loaded->chain.state.empty() || reads_whole_video(task_)) return false;
  return feed_ ? dynamic_cast<FramePipe*>(feed_.get()) == nullptr : task_.drop != "none";
}

std::uint32_t in_flight_max_of(const Fleet& fleet, const FleetProfiles& profiles) {
  int workers = 1;
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node)
    workers = std::max(workers, workers_of(fleet, profiles, node));
  // As many again are on the links meanwhile.
  return std::clamp(2 * static_cast<std::uint32_t>(workers), limits::kFleetInFlightMax, limits::kStreamInFlightMax);
}

StealCounts TaskSource::tile_counts() const {
  const MutexLock lock(mutex_);
  return tile_counts_;
}

SourcePace pace_of(const FleetTask& task, std::size_t source, const SourceTiming& timing) {
  const double said_hz = task.rate_hz * task.sources[source].share;
  double ignored = 0;
  // Between 0 and 1, and another for everyone.
  const double own = std::modf(static_cast<double>(timing.number + 1) * kGoldenRatio, &ignored);
  SourcePace pace{.rate_hz = said_hz * timing.times_rate * (timing.drifts ? 1 - kDriftMost * own : 1)};
  // Whoever sends more often than it has said begins when it would have anyway.
  Millis spread{1e3 / said_hz};
  if (timing.duration > Nanos(0)) spread = std::min(spread, Millis(timing.duration) / 2);
  pace.late_start = own * spread;
  if (!timing.periodic)
    pace.gap = [mean_ms = 1e3 / pace.rate_hz, random = schedule::Random(kArrivalSeed, timing.number)]() mutable {
      return Millis(-mean_ms * std::log1p(-random.unit()));
    };
  const double in_flight = std::ceil(kDeadlinesInFlight * pace.rate_hz * task.deadline.count() / 1e3) + 1;
  pace.in_flight = static_cast<std::uint32_t>(std::min<double>(in_flight, timing.in_flight_max));
  // Frames that wait for a late second model must not hold up the next ones.
  if (task.then)
    pace.in_flight = static_cast<std::uint32_t>(std::min<double>(
        pace.in_flight + std::ceil(pace.rate_hz * task.then->deadline.count() / 1e3), limits::kStreamInFlightMax));
  return pace;
}

std::optional<cascade::Cascade> TaskSource::second_model(ThreadPool& pool) const {
  if (!task_.then || !crops_) return std::nullopt;
  const FleetSource& source = task_.sources[source_];
  const auto second = [crops = crops_, node = source.node, period = Millis(1e3 / (task_.rate_hz * source.share))] {
    return crops->model_at(node, period);
  };
  return cascade::Cascade(
      pool, {.crops = task_.then->crops, .deadline = std::chrono::duration_cast<Nanos>(task_.then->deadline), .second = second});
}

std::shared_ptr<RecurrentStates> TaskSource::kept_states() const {
  if (!feed_ || inputs_.loaded->chain.state.empty()) return nullptr;
  std::string model = inputs_.loaded->model.sha256().hex();
  for (const StateSlot& slot : state_slots(*inputs_.loaded))
    model += fmt::format(" {} {}", slot.input, describe(slot.initial.spec));
  return feed_->states_for(model);
}

std::shared_ptr<Source> TaskSource::make_source(SteadyTime start, const SourceTiming& timing, const SourcePace& pace) const {
  const auto rule = drop_rule_from(task_.drop);
  SourceOptions options{.rate_per_s = pace.rate_hz, .drop = rule ? *rule : DropRule::kNone, .duration = timing.duration};
  if (pace.gap) options.gap = [gap = pace.gap] { return std::chrono::duration_cast<Nanos>(gap()); };
  if (feed_) {
    if (inputs_.publisher) options.must_wait = inputs_.publisher->wait_rule(events_);
    if (feed_ == inputs_.frames || feed_ == inputs_.kept_frames) {
      inputs_.frames->set_rule(options.drop);
    } else {
      // A camera has its own phase and its own clock.
      options.rate_per_s = task_.rate_hz * task_.sources[source_].share * timing.times_rate;
      options.gap = {};
    }
    // Beyond its rate, the task gets only the capacity that others leave.
    if (!feed_->is_paced()) options.rate_per_s = 0;
    return std::make_shared<LiveSource>(feed_, std::move(options), start,
                                        [own = shared_from_this()] { return own->host_.takes_pixels(); });
  }
  const Nanos late_start = std::chrono::duration_cast<Nanos>(pace.late_start);
  if (timing.duration > Nanos(0)) options.duration -= late_start;
  return std::make_shared<ClockSource>(options, start + late_start,
                                       [&values = inputs_.values](std::uint64_t number) -> Result<SharedInputs> {
                                         return borrow_inputs(values[number % values.size()]);
                                       });
}

Result<std::shared_ptr<Pipeline>> TaskSource::stream(ThreadPool& pool, SteadyTime start, const SourceTiming& timing,
                                                     RequestSink sink, const CancelToken& cancel) {
  const SourcePace pace = pace_of(task_, source_, timing);
  auto* const posted = dynamic_cast<PostedFrames*>(feed_.get());
  auto* const cropped = dynamic_cast<CropFeed*>(feed_.get());
  const bool is_submitted = posted != nullptr || cropped != nullptr;
  const auto on_dropped = sink.dropped;
  const bool has_queue = feed_ && feed_->counts_every_frame();
  const bool has_state = inputs_.loaded != nullptr && !inputs_.loaded->chain.state.empty();
  const std::shared_ptr<Source> source = is_submitted ? nullptr : make_source(start, timing, pace);
  if (inputs_.publisher) inputs_.publisher->expect(events_, feed_.get());
  auto on_result = [own = shared_from_this(), sink = std::move(sink)](Completion& done) { own->report(done, sink); };
  // The nodes run what is posted beyond the task's rate as far as they have capacity.
  TIDELINE_TRY(auto pipeline, Pipeline::start(pool, {.source = source,
                                                     .executor = host_.open_stream(second_model(pool), kept_states()),
                                                     .in_flight = is_submitted ? timing.in_flight_max : pace.in_flight,
                                                     .timeout = timeout_of(task_),
                                                     .begin = start,
                                                     .cancel = cancel,
                                                     .on_result = std::move(on_result),
                                                     .on_dropped = on_dropped,
                                                     .may_batch = has_queue && !has_state && !task_.then}));
  if (posted != nullptr) posted->route_to(source_, task_.sources[source_].share, pipeline);
  // The pipeline keeps this alive.
  if (cropped != nullptr)
    cropped->route_to(task_.sources[source_].node,
                      {.pipeline = pipeline,
                       .inputs = input_template(*inputs_.loaded),
                       .signature = std::make_shared<const ModelSignature>(signature_of(*inputs_.loaded)),
                       .rate_hz = task_.rate_hz * task_.sources[source_].share,
                       .has_plan = [this] { return host_.dispatcher().active().has_value(); },
                       .takes_pixels = [this] { return host_.takes_pixels(); },
                       .dropped = on_dropped});
  return pipeline;
}

void TaskSource::report(Completion& done, const RequestSink& sink) const {
  if (sink.retried && done.requeue()) {
    if (!done.response && !done.request.cancel.cancelled()) sink.retried(done.response.error());
    return;
  }
  if (!sink.retried && done.ticket) (void)done.ticket->claim();
  const FrameInfo& frame = done.request.frame;
  const auto publish = [&] { inputs_.publisher->publish(events_, done); };
  // The result of a crop is in its box's event, and needs no view of its own on the dashboard.
  const bool has_event = inputs_.publisher && task_.frames.kind != FrameOrigin::Kind::kCrops;
  // A request has failed also when only its event could not be made.
  if (done.response && has_event && !guarded("publishing an event", publish))
    done.response = Error{ErrorCode::kOverloaded, "out of memory or threads"};
  if (!done.response) {
    // The count of lost windows outlives a restart, and `last_failure` does not.
    if (done.ticket && sink.retried)
      loss_log_.log(LogLevel::kWarning, fmt::format("task '{}' has lost a {}: {}", task_.name,
                                                    reads_whole_video(task_) || feed_ == inputs_.kept_frames ? "frame" : "window",
                                                    done.response.error().message));
    if (!done.request.cancel.cancelled() || done.response.error().code != ErrorCode::kCancelled)
      sink.failed(done.response.error());
    // Unlike a camera's frame, a window or a piped frame that was in flight when its task stopped must be counted.
    else if (feed_ && (feed_->counts_every_frame() || feed_ == inputs_.frames) && sink.dropped)
      sink.dropped(1);
    return;
  }
  if (done.ticket) done.ticket->answered(has_event ? inputs_.publisher->published() : 0);
  const InferResponse& response = *done.response;
  // What a gate repeats was compared when it was new.
  const bool is_right =
      response.is_from_source() || response.origin.is_repeated || inputs_.is_answer(frame.number, response, task_.tolerance);
  sink.answered(done.latency(), response, is_right);
  const auto* tiling = std::any_cast<TilingDetails>(&response.details);
  if (tiling == nullptr) return;
  const MutexLock lock(mutex_);
  tile_counts_ += steal_counts(*tiling, cluster_->nodes[static_cast<std::size_t>(cluster_->source)].name);
  if (sink.sent_tiles) sink.sent_tiles(*tiling);
}

void add_use(const Cluster& cluster, const RunAnswer& answer,
             const std::function<void(bool is_link, std::size_t index, double amount)>& add) {
  for (std::size_t i = 0; i < answer.stages.size(); ++i) {
    const StageReport& stage = answer.stages[i];
    const std::size_t node = node_index(cluster, stage.node);
    // A result that a node had stored may be older than the cluster file.
    if (node == cluster.nodes.size()) continue;
    add(false, node, (stage.compute + stage.decode + stage.encode).count());
    if (i + 1 == answer.stages.size()) continue;
    const std::size_t next = node_index(cluster, answer.stages[i + 1].node);
    for (std::size_t link = 0; link < cluster.links.size(); ++link)
      if (static_cast<std::size_t>(cluster.links[link].from) == node && static_cast<std::size_t>(cluster.links[link].to) == next)
        add(true, link, static_cast<double>(stage.bytes));
  }
}

}  // namespace tideline::fleet
