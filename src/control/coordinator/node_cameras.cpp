#include "control/coordinator/node_cameras.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/cut_uploads.h"
#include "control/coordinator/result_format.h"
#include "control/coordinator/route_terms.h"
#include "control/coordinator/stream_sinks.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "core/platform/wall_time.h"
#include "models/load/signal_input.h"
#include "models/load/variants.h"
#include "net/client/stage_cache.h"
#include "net/wire/string_tensors.h"
#include "planning/choose/placement_text.h"
#include "planning/choose/source_policy.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/second_task.h"
#include "runtime/deploy/loss_check.h"
#include "runtime/dispatch/route_state.h"
#include "runtime/events/event_publisher.h"
#include "runtime/events/pending_drops.h"
#include "runtime/events/task_program.h"
#include "runtime/executors/stateful_executor.h"
#include "runtime/gating/cache_placement.h"
#include "runtime/gating/gate_tally.h"
#include "runtime/multiview/group_part.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline::fleet {
namespace {

// The task's settings that a node's camera cannot follow, whatever the plan.
std::vector<std::string> unused_settings(const FleetTask& task, const LoadedModel& loaded, bool sinks_want_images) {
  std::vector<std::string> notes;
  if (task.frames.is_cropped_on_node && features_of(loaded).has(Feature::kMotionGate))
    notes.emplace_back("the gate `filter motion` is skipped: crops have no previous frame");
  const bool has_video = task.frames.video_bytes_per_s > 0 || task.frames.key_frame_bytes > 0;
  if (has_video && (task.has_image_gates || sinks_want_images))
    notes.push_back(fmt::format("`{}` is not used: {} images, so frames are planned and sent as JPEG",
                                task.frames.key_frame_bytes > 0 ? "key_frames" : "video",
                                task.has_image_gates ? "the model's gates inspect" : "a sink needs"));
  for (const answers::NodeSink& sink : task.node_sinks)
    for (std::string& note : unknown_classes(sink.name, sink.filter.classes, class_names(signature_of(loaded))))
      notes.push_back(std::move(note));
  return notes;
}

TaskProgram task_program_of(const NodeCameras::Setup& setup, const ModelSignature& signature) {
  const FleetTask& task = setup.task;
  TaskProgram program{.signal = setup.loaded.chain.signal, .drop = task.drop, .signature = signature, .fleet = setup.owner};
  program.state = state_positions(setup.loaded);
  for (const GateSection& gate : setup.loaded.gates)
    if (const auto* silence = std::get_if<SilenceGate>(&gate)) program.silence = *silence;
  if (task.frames.is_cropped_on_node) program.crops_key = setup.owner + " " + task.name;
  if (task.then) {
    program.crops_key = setup.owner + " " + second_task_name(task.name);
    program.then = task.then->crops;
    program.then_deadline = task.then->deadline;
  }
  return program;
}

std::uint64_t interval_us_of(double rate_hz) { return static_cast<std::uint64_t>(std::max(1.0, 1e6 / rate_hz)); }

bool is_video_codec(const std::string& codec) { return codec == name_of(kVideo) || codec == name_of(kKeyFrames); }

// Tiles and private inference have no lanes.
bool is_dispatched(const FleetTask& task, const CameraRoutes& routes) {
  return routes.contract && !routes.plan.tiling && !task.parties;
}

// Nothing: the source's node gets no second plan.
std::optional<Standby> standby_for(const FleetTask& task, const CameraRoutes& routes) {
  std::optional<Standby> standby = routes.standby;
  if (!standby || !is_dispatched(task, routes)) return std::nullopt;
  const bool is_local = standby->plan.route.size() < routes.plan.route.size();
  if (is_local) std::ranges::replace_if(standby->plan.codecs, is_video_codec, std::string("raw"));
  // A camera's video cannot be divided between two routes.
  if (std::ranges::any_of(routes.plan.codecs, is_video_codec) || std::ranges::any_of(standby->plan.codecs, is_video_codec))
    return std::nullopt;
  return standby;
}

HostedDispatch hosted_dispatch(const CameraRoutes& routes, double wanted_hz) {
  // Under a power budget the node does not even decode the frames that it may not run.
  const double rate_hz = routes.terms.rate_max_hz > 0 ? wanted_hz * routes.rate_share : wanted_hz;
  HostedDispatch terms{.interval_us = interval_us_of(rate_hz), .contract = *routes.contract, .first = routes.terms};
  if (routes.loss_check) terms.first.option = option_name(routes.plan);
  return terms;
}

// Gives the node the original model, with which it checks results.
Result<HostedBudget> push_budget(const LossCheck& check, const LoadedModel& loaded, const std::string& node,
                                 ClusterClient& client, const CancelToken& cancel) {
  Plan whole = whole_on(loaded.chain, node);
  whole.has_weak_boxes = check.needs_weak_boxes();
  TIDELINE_TRY(const PlanParts exact, client.push(loaded.model, loaded.chain, whole, cancel));
  return HostedBudget{
      .rules = check.rules(),
      .orders = check.orders(),
      .exact = {.task = "exact", .camera = "exact", .parts = exact.parts, .roots = exact.roots, .outputs = exact.outputs}};
}

void add_readings(series::ReadingCounts& sum, const series::ReadingCounts& more) {
  using Counts = series::ReadingCounts;
  for (const auto count : {&Counts::read, &Counts::waiting, &Counts::repeated, &Counts::gaps, &Counts::sensors})
    sum.*count += more.*count;
  std::ranges::transform(sum.outcomes, more.outcomes, sum.outcomes.begin(), std::plus());
  if (sum.last_problem.empty()) sum.last_problem = more.last_problem;
  if (sum.warning.empty()) sum.warning = more.warning;
}

}  // namespace

// One of its sources: a camera of one node.
class NodeCameras::Source final : public SiteStreams::Listener {
 public:
  Source(const NodeCameras& cameras, std::size_t index, std::unique_ptr<CameraGates> gates)
      : cuts(cameras.setup_.loaded, cameras.setup_.clients, cameras.setup_.task.name),
        gates_(std::move(gates)),
        inputs_(cameras.setup_.inputs),
        sink_(cameras.setup_.sink),
        node_(cameras.setup_.task.sources[index].node),
        format_(cameras.format_),
        events_(
            event_source_of(cameras.setup_.task, cameras.setup_.cluster->nodes[node_].name, *format_, format_->with_pictures)) {}

  std::size_t node() const { return node_; }
  Sha256 id;                              // set by make()
  std::atomic<bool> runs_filters = true;  // its node, when it was last asked
  std::atomic<bool> has_standby = false;
  CutUploads cuts;

  CameraGates* gates() const { return gates_.get(); }  // null: there are none

  Status take(std::uint64_t run, const wire::StreamAnswer& answer, std::span<const std::byte> payload) override {
    count_unanswered(answer, drops_.take_result(answer.dropped), sink_);
    if (note_frame(answer) && sink_.fell_short) sink_.fell_short();
    if (answer.failed > 0) return {};
    Result<StoredResult> stored = read_stored_result(answer, payload, *format_);
    if (!stored) {
      sink_.failed(stored.error());
      return stored.error();
    }
    InferResponse& made = stored->response;
    if (stored->sampled.sample != 0) {
      const std::lock_guard lock(mutex_);
      if (check_)
        check_->recorder().add(stored->sampled.sample, Millis(static_cast<double>(answer.taken_ms)), stored->sampled.file);
    }
    if (const auto* tiling = std::any_cast<TilingDetails>(&made.details)) {
      if (sink_.sent_tiles) sink_.sent_tiles(*tiling);
      const std::lock_guard lock(mutex_);
      tile_counts_ += steal_counts(*tiling, events_.source);
    }
    if (gates_) gates_->add(answer, made);
    cuts.note_result(made, answer.dropped > 0);
    name_route(made);
    if (inputs_.publisher) inputs_.publisher->publish(events_, stored->request, made, made.latency, event_id_of(run, answer));
    sink_.answered(made.latency, made, true);
    return {};
  }

  void hear(const Result<wire::StreamNews::Stream>& news) override {
    if (news && news->answers.empty())
      if (const std::uint32_t dropped = drops_.take_counts(news->counts)) sink_.dropped(dropped);
    const std::lock_guard lock(mutex_);
    std::string why = news ? news->trouble : news.error().message;
    const bool is_away = news ? news->exists && !news->is_up && !news->has_ended && !why.empty() : true;
    if (is_away && !counts_.is_away) counts_.away_since = last_frame_ms_ > 0 ? std::min(last_frame_ms_, wall_ms()) : wall_ms();
    if (!is_away) counts_.away_since = 0;
    counts_.is_away = is_away;
    counts_.why = std::move(why);
    if (!news) return;
    counts_.read = news->pictures;
    counts_.bad = news->damaged;
    counts_.load = news->load;
    read_source_counts(news->counts, counts_);
    if (auto report = check_ ? read_check_report(news->counts) : std::nullopt) check_->take_report(std::move(*report));
    counts_.ended = news->has_ended;
    is_on_fallback_ = news->is_on_fallback;
    lacks_fallback_ = news->lacks_fallback;
    // One that the node does not know any more is begun anew, too.
    is_lost_ = is_lost_ || (is_begun_ && (news->lacks_plan || !news->exists));
  }

  void set_guarantee(double rate_hz, Millis deadline) {
    const std::lock_guard lock(mutex_);
    guarantee_.set(rate_hz, 2 + rate_hz * deadline.count() / 1e3);
  }
  void has_begun(bool is_begun) {
    const std::lock_guard lock(mutex_);
    is_begun_ = is_begun;
    is_lost_ = false;
  }
  void set_check(std::shared_ptr<LossCheck> check, CheckOrders sent) {
    const std::lock_guard lock(mutex_);
    check_ = std::move(check);
    orders_ = std::move(sent);
  }
  bool has_new_orders() const {
    const std::lock_guard lock(mutex_);
    return (check_ && check_->orders() != orders_) || cuts.has_undelivered();
  }
  void add_route_name(const Cluster& cluster, const Plan& plan) {
    const std::scoped_lock lock(mutex_);
    if (!plan.route.empty()) route_names_[plan.route[plan.route.size() / 2]] = route_text(cluster, plan);
  }
  bool take_lost() {
    const std::lock_guard lock(mutex_);
    return std::exchange(is_lost_, false);
  }
  // Of the plan that is deployed. Logs those that are new.
  void set_notes(std::vector<std::string> notes) {
    const std::lock_guard lock(mutex_);
    for (const std::string& note : notes)
      if (std::find(notes_.begin(), notes_.end(), note) == notes_.end())
        log(LogLevel::kWarning, fmt::format("task '{}': {}", events_.task, note));
    notes_ = std::move(notes);
  }
  std::vector<std::string> notes() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> notes = notes_;
    if (is_on_fallback_) notes.push_back(fmt::format("node '{}' has switched to its fall-back plan", events_.source));
    if (lacks_fallback_) notes.push_back(fmt::format("node '{}' cannot install its fall-back plan; see its log", events_.source));
    return notes;
  }
  FrameCounts counts() const {
    const std::lock_guard lock(mutex_);
    return counts_;
  }
  StealCounts tile_counts() const {
    const std::lock_guard lock(mutex_);
    return tile_counts_;
  }

 private:
  // Only a further cut comes with its name.
  void name_route(RunAnswer& result) const {
    const std::scoped_lock lock(mutex_);
    const auto name = result.stages.empty() ? route_names_.end() : route_names_.find(result.stages.back().node);
    if (result.route.empty() && result.ending == 0 && result.caches.empty() && name != route_names_.end())
      result.route = name->second;
  }

  // Whether the node has dropped frames before this one although the task was below its guarantee.
  bool note_frame(const wire::StreamAnswer& answer) {
    const std::lock_guard lock(mutex_);
    const Millis taken(static_cast<double>(answer.taken_ms));
    last_frame_ms_ = answer.taken_ms;
    guarantee_.take(taken);
    return answer.dropped > 0 && guarantee_.has_token(taken);
  }

  const std::unique_ptr<CameraGates> gates_;
  const ModelInputs& inputs_;
  const RequestSink sink_;
  const std::size_t node_;
  const std::shared_ptr<const ResultFormat> format_;
  const EventSource events_;
  PendingDrops drops_;  // of the thread that reads the node
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  FrameCounts counts_;
  StealCounts tile_counts_;
  dispatch::TokenBucket guarantee_;   // by capture time
  std::shared_ptr<LossCheck> check_;  // null: there is no budget, or no deployment yet
  CheckOrders orders_;                // that the node has
  std::vector<std::string> notes_;
  std::map<std::string, std::string> route_names_;  // by their farthest node
  std::int64_t last_frame_ms_ = 0;                  // capture time of the newest result; 0: none yet
  bool is_begun_ = false;
  bool is_lost_ = false;
  bool is_on_fallback_ = false;
  bool lacks_fallback_ = false;
};

NodeCameras::NodeCameras(Setup setup) : setup_(std::move(setup)), picture_(input_template(setup_.loaded).position) {
  ResultFormat format = result_format_of(setup_.loaded);
  format.is_of_crops = setup_.task.frames.is_cropped_on_node;
  format.with_pictures = format.input && std::any_of(setup_.task.answers.begin(), setup_.task.answers.end(),
                                                     [](const answers::AnswerSink& sink) { return sink.wants_pictures(); });
  notes_ = unused_settings(setup_.task, setup_.loaded, format.with_pictures);
  if (setup_.cluster->result_to != ResultTo::kSource.place)
    notes_.emplace_back("`result_to` has no effect: the node that reads the camera stores its results until they are fetched");
  format_ = std::make_shared<const ResultFormat>(std::move(format));
}

// SiteStreams may keep the sources for longer.
NodeCameras::~NodeCameras() {
  for (const auto& source : sources_) source->cuts.finish();
}

Status NodeCameras::check(const FleetTask& task, const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  const auto wrong = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}' reads camera frames, but {}", task.name, why)};
  };
  Status fits;
  if (task.then) fits = cascade::check_first_model(loaded, task.then->crops);
  if (task.frames.is_cropped_on_node) fits = cascade::check_second_model(loaded);
  if (!fits) return with_context(fits.error(), fmt::format("task '{}'", task.name));
  if (chain.signal) return {};
  if (!picture_tensor(chain)) return wrong("its model does not accept images: give the model a `config` with an input section");
  if (chain.input->batch > 1) return wrong(fmt::format("its model takes {} at a time: set batch: 1", chain.input->batch));
  return {};
}

Result<std::shared_ptr<NodeCameras>> NodeCameras::make(Setup setup) {
  TIDELINE_CHECK_OK(check(setup.task, setup.loaded));
  if (const auto& parts = setup.inputs.private_parts;
      parts && parts->model.server && parts->weights_bytes > HostedPrivate::kTrialWeightsBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("task '{}': a trial sends at most {} of weights through the camera's node: "
                             "use the public file of `tideline plan --private`",
                             setup.task.name, format_bytes(HostedPrivate::kTrialWeightsBytesMax))};
  std::shared_ptr<NodeCameras> cameras(new NodeCameras(std::move(setup)));
  for (std::size_t i = 0; i < cameras->setup_.task.sources.size(); ++i) {
    const LoadedModel& loaded = cameras->setup_.loaded;
    std::unique_ptr<CameraGates> gates;
    if (!loaded.gates.empty()) {
      TIDELINE_TRY(gates, CameraGates::make(loaded, cameras->format_->is_of_crops));
    }
    auto source = std::make_shared<Source>(*cameras, i, std::move(gates));
    TIDELINE_TRY(source->id, cameras->setup_.streams.listen({.task = cameras->setup_.task.name,
                                                             .node = source->node(),
                                                             .format = write_result_format(*cameras->format_),
                                                             .is_model_unchanged = cameras->setup_.is_model_unchanged,
                                                             .camera = cameras->setup_.task.frames.text},
                                                            source));
    cameras->sources_.push_back(std::move(source));
  }
  return cameras;
}

Status NodeCameras::deploy(std::size_t source, const CameraRoutes& routes, const Cluster& cluster, const CancelToken& cancel) {
  const Plan& plan = routes.plan;
  Cluster seen = cluster;
  seen.source = static_cast<NodeId>(sources_[source]->node());
  const bool has_video = std::ranges::any_of(plan.codecs, is_video_codec);
  const CameraGates* const gates = sources_[source]->gates();
  // Gates that look at pictures need them as files.
  const bool needs_jpegs = gates != nullptr && (!gates->of_pictures().empty() || gates->has_filters());
  sources_[source]->runs_filters = true;
  CameraRoutes as_jpegs = routes;
  std::ranges::replace_if(as_jpegs.plan.codecs, is_video_codec, std::string("raw"));
  std::vector<GatedCache> caches = gates != nullptr ? gates->caches() : std::vector<GatedCache>();
  std::vector<std::string> notes = notes_;
  std::string no_video = has_video && needs_jpegs ? "the model's gates inspect images" : "";  // why
  const auto start_with = [&](const CameraRoutes& tried) {
    return setup_.clients.lend(seen, [&](ClusterClient& client) { return start(source, tried, seen, client, caches, cancel); });
  };
  const auto start_with_caches = [&]() -> Status {
    if (!has_video || needs_jpegs) return start_with(as_jpegs);
    Status started = start_with(routes);
    // A node may lack FFmpeg's libraries.
    const bool may_lack_video = !started && started.error().code == ErrorCode::kUnsupported;
    no_video = may_lack_video ? started.error().message : "";
    return may_lack_video ? start_with(as_jpegs) : started;
  };
  Status started = start_with_caches();
  if (!started && has_shared(caches) && may_refuse_sharing(started.error())) {
    notes.push_back("the cache is private: " + started.error().message);
    for (GatedCache& cache : caches) cache.shared.clear();
    started = start_with_caches();
  }
  if (!started) return started;
  for (std::string& note : sharing_notes(caches, setup_.loaded.chain, plan, seen)) notes.push_back(std::move(note));
  if (gates != nullptr && gates->has_filters() && !sources_[source]->runs_filters)
    notes.push_back(
        fmt::format("its filter model is skipped: node '{}' cannot run it", cluster.nodes[sources_[source]->node()].name));
  if (!no_video.empty()) notes.push_back("its frames are sent as JPEG, which takes more bandwidth than planned: " + no_video);
  sources_[source]->set_notes(std::move(notes));
  return {};
}

Status NodeCameras::start(std::size_t source, const CameraRoutes& routes, const Cluster& seen, ClusterClient& client,
                          const std::vector<GatedCache>& gated, const CancelToken& cancel) {
  const Plan& plan = routes.plan;
  Source& own = *sources_[source];
  const FleetTask& task = setup_.task;
  CameraGates* const gates = own.gates();
  const auto exits = gates != nullptr ? gates->exits() : std::vector<GatedExit>();
  const auto caches = for_member(gated, own.id.bytes);
  TIDELINE_CHECK_OK(client.peer(own.node(), {deadline_in(limits::kForwardTimeout), cancel}));
  TaskProgram program = task_program_of(setup_, *format_);
  program.takes_pixels = program.takes_crops() && takes_pixels_at_source(setup_.loaded, plan, seen);
  if (gates != nullptr && own.runs_filters) {
    TIDELINE_TRY(program.filters, gates->push_filters(client, seen.nodes[own.node()].name, cancel));
  }
  PlanParts parts;
  if (runs_two_party(task)) {
    TIDELINE_TRY(const PrivateRoles roles, roles_of(seen, task));
    TIDELINE_TRY(PushedPrivate pushed, push_private(setup_.loaded, setup_.inputs.private_parts->model, roles, client, cancel));
    parts = std::move(pushed.plan);
    program.two_party = std::move(pushed.hosted);
  } else if (plan.tiling) {
    const auto gateway = task.stealing ? std::optional(task.stealing->gateway) : std::nullopt;
    TIDELINE_TRY(PushedTiles pushed, push_tiles(setup_.loaded, seen, client, plan, gateway, cancel));
    parts = std::move(pushed.before);
    program.tiles = std::move(pushed.tiles);
  }
  if (routes.loss_check) {
    TIDELINE_TRY(program.budget, push_budget(*routes.loss_check, setup_.loaded, seen.nodes[own.node()].name, client, cancel));
  }
  // To its camera and its gates, a private task or one in tiles is one that runs on the source.
  Plan untiled = plan;
  untiled.tiling.reset();
  if (plan.tiling) untiled.codecs.clear();
  const auto push = [&](const Plan& wanted, const NodeShares& reserved) -> Result<PlanParts> {
    const auto fitted = routes.fitted.find(wanted.variant);
    TIDELINE_TRY(const LoadedModel* runs,
                 variant_of(fitted != routes.fitted.end() ? *fitted->second : setup_.loaded, wanted.variant));
    TIDELINE_CHECK_OK(SourcePolicy{.kept_blocks = task.keep_on_source}.check_plan(wanted, seen, runs->chain));
    return client.push(runs->model, runs->chain, wanted, cancel, reserved, exits,
                       standby_caches(caches, runs->chain, wanted, plan, seen));
  };
  const double wanted_hz = task.rate_hz * task.sources[source].share;
  NodeShares shares = routes.shares;
  if (is_dispatched(task, routes)) {
    program.dispatch = hosted_dispatch(routes, wanted_hz);
    // Behind a gateway, the dispatchers of several nodes use one uplink, and only its reservations divide it among them.
    if (routes.is_own_gateway) release_uplink(shares, seen.nodes[own.node()].name);
  }
  // The places of exits and caches depend on the cut.
  if (program.dispatch && exits.empty() && caches.empty())
    own.cuts.follow(plan, seen, *program.dispatch);
  else
    own.cuts.stop();
  if (!plan.tiling) {
    TIDELINE_TRY(parts, push(plan, shares));
  }
  // An edit may have lengthened it.
  const Millis deadline = routes.contract ? routes.contract->deadline.value_or(task.deadline) : task.deadline;
  const Nanos patience = std::chrono::duration_cast<Nanos>(deadline) + kGrace;
  wire::StartStream stream{.id = own.id, .task = task.name, .camera = task.frames.text};
  stream.interval_us = interval_us_of(wanted_hz * routes.rate_share);
  stream.patience_us = static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(patience).count());
  stream.in_flight =
      format_->is_of_crops ? setup_.in_flight_max : pace_of(task, source, {.in_flight_max = setup_.in_flight_max}).in_flight;
  if (plan.tiling) stream.in_flight = 1;
  stream.wants_pictures = format_->with_pictures;
  stream.picture = static_cast<std::uint16_t>(picture_);
  std::vector<std::span<const std::byte>> inputs;
  for (std::size_t i = 0; i < setup_.loaded.sample.size(); ++i) {
    if (i == picture_) continue;
    const Tensor& value = setup_.loaded.sample[i];
    TIDELINE_TRY(auto tensor, wire::raw_tensor(static_cast<std::uint16_t>(i), view(value)));
    stream.tensors.push_back(std::move(tensor));
    inputs.push_back(value.data.span());
  }
  const std::string format = add_node_sinks(task, *format_, stream);
  if (gates != nullptr) {
    TIDELINE_CHECK_OK(gates->follow(untiled, seen, !program.filters.empty()));
    stream.gates = gates->of_pictures();
  }
  const std::optional<Standby> fallback = standby_for(task, routes);
  if (fallback) {
    // It has no shares, so it takes nothing that is reserved for other tasks.
    if (auto pushed = push(fallback->plan, {})) {
      stream.fallback_parts = std::move(pushed->parts);
      stream.fallback_roots = std::move(pushed->roots);
      stream.fallback_variant = fallback->plan.variant;
      program.dispatch->fallback = fallback->terms;
      if (program.budget) program.dispatch->fallback.option = option_name(fallback->plan);
    } else if (!cancel.cancelled()) {
      log(LogLevel::kWarning, fmt::format("task '{}' starts without a fall-back plan: {}", task.name, pushed.error().message));
    }
  }
  const std::string program_bytes = write_task_program(program);
  stream.program_bytes = static_cast<std::uint32_t>(program_bytes.size());
  if (!program_bytes.empty()) inputs.push_back(std::as_bytes(std::span(program_bytes)));
  if (!format.empty()) inputs.push_back(std::as_bytes(std::span(format)));
  stream.every_frame = task.frames.every_frame;
  stream.frame_scale = frame_scale(setup_.loaded);
  // Either route may take a frame.
  const auto takes_pixels = [&](const Plan& way) {
    return takes_scaled_pixels(setup_.loaded, way, seen, task.max_loss.has_value());
  };
  stream.takes_pixels =
      !stream.frame_scale.empty() && takes_pixels(untiled) && (stream.fallback_parts.empty() || takes_pixels(fallback->plan));
  stream.parts = std::move(parts.parts);
  stream.roots = std::move(parts.roots);
  stream.outputs = std::move(parts.outputs);
  stream.endings = std::move(parts.endings);
  stream.variant = plan.variant;
  Status started = setup_.streams.start(own.node(), client, stream, inputs, cancel);
  if (!started && started.error().reason == ErrorReason::kFilterRefused && own.runs_filters.exchange(false))
    return start(source, routes, seen, client, gated, cancel);
  own.has_begun(started.has_value());
  if (!started) return started;
  own.cuts.note_delivery();
  if (fallback) own.add_route_name(seen, fallback->plan);
  own.add_route_name(seen, plan);
  if (program.budget) own.set_check(routes.loss_check, program.budget->orders);
  own.has_standby = !stream.fallback_parts.empty();
  own.set_guarantee(wanted_hz * routes.rate_share, deadline);
  return started;
}

bool NodeCameras::has_standby() const {
  return std::ranges::any_of(sources_, [](const auto& source) { return source->has_standby.load(); });
}

std::vector<GateCount> NodeCameras::gates() const {
  std::vector<GateCount> sum;
  for (const auto& source : sources_)
    if (source->gates() != nullptr) add_counts(sum, source->gates()->counts());
  return sum;
}

std::vector<std::string> NodeCameras::notes() const {
  std::vector<std::string> all = notes_;
  for (const auto& source : sources_)
    for (std::string& note : source->notes())
      if (std::find(all.begin(), all.end(), note) == all.end()) all.push_back(std::move(note));
  return all;
}

StealCounts NodeCameras::tile_counts() const { return sources_.front()->tile_counts(); }

void NodeCameras::rest() {
  for (const auto& source : sources_) {
    source->has_begun(false);
    source->cuts.stop();
    setup_.streams.rest(source->node(), source->id);
  }
}

void NodeCameras::end() {
  for (const auto& source : sources_) {
    source->has_begun(false);
    source->cuts.stop();
    setup_.streams.retire(source->node(), source->id);
  }
}

bool NodeCameras::take_lost() {
  bool is_lost = false;
  for (const auto& source : sources_) is_lost = source->take_lost() || is_lost;
  return is_lost;
}

bool NodeCameras::has_new_orders() const {
  return std::ranges::any_of(sources_, [](const auto& source) { return source->has_new_orders(); });
}

FrameCounts NodeCameras::counts() const {
  FrameCounts sum{.ended = !sources_.empty()};
  for (const auto& source : sources_) {
    const FrameCounts counts = source->counts();
    sum.read += counts.read;
    sum.bad += counts.bad;
    sum.dropped += counts.dropped;
    if (counts.account) sum.account = *counts.account + sum.account.value_or(SourceAccount());
    if (!counts.spool_error.empty()) sum.spool_error = counts.spool_error;
    if (counts.readings) add_readings(sum.readings ? *sum.readings : sum.readings.emplace(), *counts.readings);
    if (!sum.is_away && setup_.loaded.chain.signal && !counts.why.empty()) sum.why = counts.why;
    // All sources are planned like the heaviest.
    const auto pixels = [](const camera::FrameFormat& format) { return std::uint64_t{format.width} * format.height; };
    if (pixels(counts.load.format) > pixels(sum.load.format)) sum.load.format = counts.load.format;
    sum.load.cores = std::max(sum.load.cores, counts.load.cores);
    sum.ended = sum.ended && counts.ended;
    if (counts.is_away && !sum.is_away) {
      sum.is_away = true;
      sum.away_since = counts.away_since;
      sum.why = counts.why;
    }
  }
  return sum;
}

}  // namespace tideline::fleet
