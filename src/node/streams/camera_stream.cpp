#include "node/streams/camera_stream.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "core/endpoints/camera_limits.h"
#include "core/tensor/lists.h"
#include "models/private_model/party_memory.h"
#include "net/wire/string_tensors.h"
#include "node/daemon/authorisation.h"
#include "node/daemon/next_node.h"
#include "node/daemon/private_memory.h"
#include "node/streams/moment_source.h"
#include "runtime/camera/picture_head.h"
#include "runtime/camera/video_piece.h"
#include "runtime/deploy/kept_request.h"
#include "runtime/deploy/stream_budget.h"
#include "runtime/events/pending_drops.h"
#include "runtime/events/result_details.h"
#include "runtime/events/stored_result.h"
#include "runtime/gating/source_rules.h"
#include "runtime/pipeline/camera_feed.h"
#include "runtime/pipeline/retrying_feed.h"

namespace tideline::streams {
namespace {

using Clock = std::chrono::steady_clock;

// How often the source is polled while it has no plan, or no camera that delivers.
constexpr std::chrono::milliseconds kLook{500};
constexpr std::chrono::milliseconds kSecondTaskPoll{100};
constexpr std::chrono::seconds kSecondTaskWait{5};
// One missing stage is installed again by the client. When that helps nothing, a node lacks the segment itself.
constexpr int kPlansMissingMax = 3;

std::string session_owner(const StreamStore::Stream& stream) {
  return Principal{stream.owner, trust::Role::kCaller}.on_behalf_of();
}

Error is_being_moved() { return {ErrorCode::kOverloaded, "the task is being moved"}; }

std::string_view format_of(const StreamStore::Stream& stream) {
  return std::string_view(stream.inputs).substr(stream.inputs.size() - stream.request.format_bytes);
}

double rate_of(std::uint64_t interval_us) { return 1e6 / static_cast<double>(interval_us); }

// `camera`: null for windows and crops.
void set_drop_rule(HostedDispatch& terms, const wire::StartStream& request, const camera::FrameReader* camera,
                   const TaskProgram& task) {
  const bool has_state = !task.state.empty();
  const bool is_lowered = terms.interval_us < request.interval_us;
  // A dropped frame would reset the state, which must outlast the backlog of a fail-over.
  terms.contract.may_drop =
      camera != nullptr ? !camera->is_lossless() && (!has_state || is_lowered) : task.signal && is_lowered && task.drop != "none";
  terms.contract.keeps_late_results = has_state || camera == nullptr;
  if (is_lowered) terms.contract.period = Millis(1e3 / rate_of(terms.interval_us));
}

// How the pictures leave this node, where another one decodes them.
Codec codec_of(const wire::StartStream& request) {
  const std::vector<wire::ProgramStage>& stages = request.parts.front().program.stages;
  return stages.empty() ? Codec{} : stages.front().codec_out;
}

// Other codecs apply behind the camera, which therefore stays open when they change.
bool reads_camera_alike(const wire::StartStream& next, const wire::StartStream& present) {
  return codec_of(next) == codec_of(present) || (!is_video(codec_of(next)) && !is_video(codec_of(present)));
}

// Whether frames that were taken for one plan can run under the next. Pixels must not cross a link, and a piece of video needs
// the decoder of its predecessors.
bool takes_frames_of(const wire::StartStream& next, const wire::StartStream& present) {
  return (next.takes_pixels || !present.takes_pixels) && !is_video(codec_of(next)) && !is_video(codec_of(present));
}

// `publisher` may be null.
bool sinks_need_images(const EventSource* publisher) {
  return publisher != nullptr && std::ranges::any_of(publisher->sinks, &answers::AnswerSink::wants_pictures);
}

bool needs_images(const wire::StartStream& request, const EventSource* publisher, const TaskProgram& task) {
  return request.wants_pictures || sinks_need_images(publisher) || task.then;
}

// Checks the addresses, and reserves the memory of one request.
Result<std::shared_ptr<void>> admit_device(const HostedPrivate& hosted, const StreamPlace& place) {
  TIDELINE_TRY(const PrivateRun run, private_run_of(hosted, place.node));
  TIDELINE_CHECK_OK(may_call(place.device_limits.allow_next, hosted.server, hosted.server_address));
  TIDELINE_CHECK_OK(may_call(place.device_limits.allow_next, hosted.dealer, hosted.dealer_address));
  const twoparty::Circuit& circuit = run.model.device.circuit;
  return reserve_private(place.device_limits.memory, private_request_bytes(circuit, twoparty::cost_of(circuit)));
}

// The outputs, then the details and the picture.
Result<KeptAnswer> keep(const RunAnswer& result, std::span<const Tensor> outputs, const std::string& details,
                        const std::string& picture, wire::StreamAnswer answer) {
  Bytes bytes = details.size() + picture.size();
  for (const Tensor& output : outputs) bytes += output.data.size();
  if (bytes > limits::kPingPayloadBytesMax)
    return Error{ErrorCode::kUnsupported, fmt::format("a result of {} is too large to store", format_bytes(bytes))};
  answer.ending = result.ending;
  answer.caches = result.caches;
  answer.absent = result.absent;
  // The details have any other variant.
  if (is_name(result.origin.variant)) answer.variant = result.origin.variant;
  for (const StageReport& stage : result.stages)
    answer.stages.push_back({.node = stage.node,
                             .compute_ns = static_cast<std::uint64_t>(1e6 * stage.compute.count()),
                             .coding_ns = static_cast<std::uint64_t>(1e6 * (stage.decode + stage.encode).count()),
                             .bytes = stage.bytes});
  std::string payload;
  payload.reserve(bytes);
  for (const Tensor& output : outputs) {
    const auto index = static_cast<std::uint16_t>(answer.tensors.size());
    TIDELINE_TRY(wire::WireTensor tensor, wire::raw_tensor(index, view(output)));
    answer.tensors.push_back(std::move(tensor));
    payload.append(reinterpret_cast<const char*>(output.data.data()), output.data.size());
  }
  if (!details.empty()) {
    const std::vector shape{static_cast<std::int64_t>(details.size())};
    TIDELINE_TRY(answer.tensors.emplace_back(), wire::wire_tensor(kDetailsTensor, DType::kUint8, shape));
  }
  answer.picture_bytes = static_cast<std::uint32_t>(picture.size());
  return KeptAnswer{std::move(answer), payload + details + picture};
}

}  // namespace

Result<std::unique_ptr<camera::FrameReader>> open_camera(const camera::CameraSettings& settings) {
  TIDELINE_TRY(auto opened, camera::Camera::open(settings));
  return std::unique_ptr<camera::FrameReader>(std::move(opened));
}

// The stream's gates and plans, as they are when a request starts.
class CameraStream::Routes final : public Executor {
 public:
  explicit Routes(CameraStream& stream) : stream_(stream) {}

  // The next request takes this plan instead. Only where requests start on the calling thread.
  void pin(std::shared_ptr<Executor> plan) { pinned_ = std::move(plan); }

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    InferRequest timed = request;
    std::unique_lock lock(stream_.mutex_);
    timed.timeout = std::chrono::microseconds(stream_.now_->request.patience_us);
    // A replaced client must end with its last request: the next plan may need its shares.
    std::shared_ptr<Executor> plan = pinned_ ? std::move(pinned_) : stream_.plans_;
    const std::shared_ptr<SourceGates> gates = stream_.gates_;
    const std::shared_ptr<StreamBudget> budget = stream_.budget_;
    lock.unlock();
    if (!plan) return is_being_moved();
    if (budget) plan = budget->watch(std::move(plan));
    return gates ? gates->start(plan, timed) : plan->start(timed);
  }

 private:
  CameraStream& stream_;
  std::shared_ptr<Executor> pinned_;
};

// What the pipeline sees of a stream whose camera and plan change. A frame is started under the plan that it was taken for.
class CameraStream::Current final : public Source, public Executor {
 public:
  explicit Current(CameraStream& stream) : stream_(stream) {}

  Poll poll(const CancelToken& stop) override {
    if (const auto retry = stream_.prepare()) return {.again = retry};
    follow();
    if (!executor_) return {.again = Clock::now() + kLook};
    // The two streams of a task start in any order.
    if (hosted_->crops && requests_ == 0 && Clock::now() < hosted_->since + kSecondTaskWait && !hosted_->crops->model_at(0, {})) {
      executor_.reset();
      return {.again = Clock::now() + kSecondTaskPoll};
    }
    Poll polled = source_->poll(stop);
    // A later request may name another camera.
    if (!polled.again) polled.again = Clock::now() + kLook;
    if (!polled.frame || !polled.frame->inputs)
      executor_.reset();
    else if (camera_)
      complete(*polled.frame);
    return polled;
  }

  Poll poll_waiting(const CancelToken& stop) override {
    const TaskProgram& task = hosted_->program.task;
    // With state or a second model, one request waits for another.
    return hosted_->windows && task.state.empty() && !task.then ? source_->poll_waiting(stop) : Source::poll_waiting(stop);
  }

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    // A window, or a request with state, may wait, and takes the plan of that moment.
    if (auto plan = std::move(executor_); camera_ && hosted_->program.task.state.empty()) routes_->pin(std::move(plan));
    return start_keeping(front_, request);
  }

  std::uint32_t max_in_flight() const override {
    const std::lock_guard lock(stream_.mutex_);
    return stream_.now_->request.in_flight;
  }

 private:
  void follow() {
    // Its end may wait for a reader, so it comes after the lock.
    const auto was_hosted = hosted_;
    std::unique_lock lock(stream_.mutex_);
    now_ = stream_.now_;
    hosted_ = stream_.hosted_;
    const StreamProgram& program = hosted_->program;
    if (program.task.takes_crops()) return;
    const bool wanted_images = std::exchange(wants_images_, needs_images(now_->request, stream_.publisher_.get(), program.task));
    executor_ = stream_.plans_;
    const std::uint64_t interval_us = std::exchange(interval_us_, stream_.interval_us_);
    if (hosted_ == was_hosted && camera_ == stream_.camera_ && wanted_images == wants_images_ && interval_us == interval_us_)
      return;
    const auto previous = std::exchange(camera_, stream_.camera_);
    lock.unlock();
    if (camera_ != previous) {
      first_ms_.reset();
      recording_.reset();
    }
    // Both readers were open for a while, so what the new one holds may be older than the last frame of the previous one.
    if (previous && camera_ && camera_ != previous && !camera_->is_lossless() && !is_video(codec_of(now_->request)))
      (void)camera_->wait(Clock::now(), stream_.stop_);
    const double rate_hz = rate_of(interval_us_);
    if (hosted_ != was_hosted || program.task.state.empty()) {
      routes_ = std::make_shared<Routes>(stream_);
      std::shared_ptr<RecurrentStates> states;
      if (hosted_->windows && !program.task.state.empty())
        states = hosted_->windows->feed().states_for(fmt::format("{} {}", stream_.id_.hex(), fmt::join(program.task.state, " ")));
      front_ = program.open_stream(routes_, stream_.pool_, hosted_->crops, Millis(1e3 / rate_hz), std::move(states));
    }
    const std::shared_ptr<FrameFeed> feed = camera_ ? camera_feed() : hosted_->windows;
    source_ = std::make_unique<LiveSource>(feed, SourceOptions{.rate_per_s = feed->is_paced() ? rate_hz : 0}, Clock::now(),
                                           [this] { return now_->request.takes_pixels; });
  }

  std::shared_ptr<FrameFeed> camera_feed() {
    const StreamProgram& program = hosted_->program;
    auto feed = std::make_shared<CameraFeed>(
        camera_, [inputs = program.inputs](std::string_view image) { return inputs.with_image(image); }, camera::kDefaultTimeout,
        [this] { return camera::demand_for(now_->request.frame_scale, wants_images_); }, program.inputs.position);
    if (!camera_->is_lossless()) return feed;
    // It outlives changes of the plan, with the frames that have no result yet.
    if (recording_)
      recording_->replace(std::move(feed));
    else
      recording_ = std::make_shared<RetryingFeed>(std::move(feed), !program.task.state.empty());
    return recording_;
  }

  // Adds what the plan and the store need.
  void complete(SourceFrame& frame) {
    const Buffer& data = (**frame.inputs)[hosted_->program.inputs.position].data;
    const std::string_view bytes(reinterpret_cast<const char*>(data.data()), data.size());
    const auto video = camera::parse_video_piece(bytes);
    FrameInfo& info = frame.info;
    info.number = ++requests_;
    if (camera_->is_lossless()) {
      first_ms_ = first_ms_.value_or(info.taken_ms);
      info.position_ms = static_cast<double>(info.taken_ms - *first_ms_);
    }
    // A scaled frame has one already.
    if (!info.snapshot) {
      info.snapshot = std::make_shared<const std::string>(video           ? camera::picture_head(video->width, video->height)
                                                          : wants_images_ ? std::string(bytes)
                                                                          : camera::picture_head(bytes));
    }
    info.geometry = picture_geometry(std::as_bytes(std::span(*info.snapshot)));
    if (video && video->begins_anew) {
      const std::lock_guard lock(stream_.mutex_);
      stream_.key_frame_ = info.number;
    }
  }

  CameraStream& stream_;
  Begun now_;
  std::shared_ptr<camera::FrameReader> camera_;
  std::shared_ptr<RetryingFeed> recording_;  // of `camera_`, if that is read in full
  std::optional<std::int64_t> first_ms_;     // the time of its first frame, if it is a video that is read in full
  bool wants_images_ = false;
  std::uint64_t interval_us_ = 0;
  std::unique_ptr<LiveSource> source_;
  std::shared_ptr<const Hosted> hosted_;
  std::shared_ptr<Routes> routes_;
  std::shared_ptr<Executor> front_;
  std::shared_ptr<Executor> executor_;  // between poll() and start()
  std::uint64_t requests_ = 0;
};

CameraStream::CameraStream(const StreamPlace& place, StreamStore::Stream begins)
    : place_(place), id_(begins.request.id), now_(std::make_shared<const StreamStore::Stream>(std::move(begins))) {}

void CameraStream::stop(Nanos patience) {
  stop_.cancel();
  std::shared_ptr<Pipeline> pipeline;
  {
    const std::lock_guard lock(mutex_);
    pipeline = crop_pipeline_ ? crop_pipeline_ : pipeline_;
  }
  if (pipeline) {
    pipeline->stop();
    (void)pipeline->wait_for(patience);
  }
  give_up_.cancel();
  // A change that is in progress ends first, and starts no pipeline any more.
  const std::lock_guard changing(change_mutex_);
  if (pipeline_) pipeline_->stop();
  // Its requests run on the threads of the first task.
  if (crop_pipeline_) {
    crop_pipeline_->stop();
    crop_pipeline_->wait();
  }
  pool_.finish();
}

PipelineOptions CameraStream::pipeline_options() {
  const auto on_result = [this](Completion& done) {
    if (!guarded("storing a camera's result", [&] { store(done); })) place_.store.count_lost(id_);
    place_.has_news();
    const std::lock_guard lock(mutex_);
    if (hosted_->windows) hosted_->windows->finish_window();
  };
  return {.source = nullptr,
          .executor = nullptr,
          .in_flight = limits::kStreamInFlightMax,
          .cancel = give_up_,
          .on_result = on_result,
          .on_dropped = [dropped = dropped_](std::uint64_t count) { *dropped += count; }};
}

Status CameraStream::take_crops() {
  if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "the stream is ending"};
  PipelineOptions options = pipeline_options();
  if (!crop_pipeline_) {
    options.executor = std::make_shared<Routes>(*this);
    options.in_flight = now_->request.in_flight;
    TIDELINE_TRY(auto pipeline, Pipeline::start(pool_, options));
    const std::lock_guard lock(mutex_);
    crop_pipeline_ = std::move(pipeline);
  }
  // The first task may call these after this stream has ended.
  hosted_->crops->route_to(0, {.pipeline = crop_pipeline_,
                               .inputs = hosted_->program.inputs,
                               .signature = std::make_shared<const ModelSignature>(hosted_->program.task.signature),
                               .rate_hz = rate_of(interval_us_),
                               .has_plan = [] { return true; },
                               .takes_pixels = [takes = hosted_->program.task.takes_pixels] { return takes; },
                               .dropped = options.on_dropped});
  return {};
}

Result<std::shared_ptr<const CameraStream::Hosted>> CameraStream::host(const StreamStore::Stream& next, StreamProgram program,
                                                                       double rate_hz) const {
  const wire::StartStream &was = now_->request, &request = next.request;
  if (hosted_ && !hosted_->is_stale() && next.owner == now_->owner && request.camera == was.camera &&
      request.picture == was.picture && request.tensors == was.tensors &&
      inputs_part(request, next.inputs) == inputs_part(was, now_->inputs) &&
      write_task_program(program.task) == write_task_program(hosted_->program.task))
    return hosted_;
  Hosted hosted{.program = std::move(program)};
  const TaskProgram& task = hosted.program.task;
  if (hosted_ && hosted_->program.task.takes_crops() != task.takes_crops())
    return Error{ErrorCode::kInvalidArgument, "a stream cannot change between crops and a source"};
  if (task.two_party) {
    TIDELINE_TRY(hosted.private_memory, admit_device(*task.two_party, place_));
  }
  if (task.signal) {
    TIDELINE_TRY(hosted.windows, place_.feeds.windows(place_.cameras, next, hosted.program, rate_hz));
  }
  hosted.crops = place_.feeds.crops(next.owner, request.task, task);
  return std::make_shared<const Hosted>(std::move(hosted));
}

// REQUIRES: change_mutex_.
Status CameraStream::start_pipeline() {
  if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "the stream is ending"};
  if (pipeline_) return {};
  const auto current = std::make_shared<Current>(*this);
  PipelineOptions options = pipeline_options();
  options.source = current;
  options.executor = current;
  options.may_batch = true;
  TIDELINE_TRY(auto pipeline, Pipeline::start(pool_, std::move(options)));
  const std::lock_guard lock(mutex_);
  pipeline_ = std::move(pipeline);
  return {};
}

Status CameraStream::start(const StreamStore::Stream& next) {
  const std::lock_guard changing(change_mutex_);
  TIDELINE_CHECK_OK(change(std::make_shared<const StreamStore::Stream>(next), Start::kFirstPlan));
  return start_pipeline();
}

void CameraStream::resume() {
  const std::lock_guard changing(change_mutex_);
  const Status begun = start_pipeline();
  const std::lock_guard lock(mutex_);
  if (!begun) trouble_ = begun.error();
}

Status CameraStream::change(const Begun& next, Start start) {
  Status done = try_change(next, start);
  const bool is_refused = !done && is_share_refused(done.error());
  // There may be no coordinator to plan around the refusal.
  if (is_refused && start == Start::kAnyPlan && try_change(next, Start::kWithoutShares)) {
    log(LogLevel::kWarning,
        fmt::format("task '{}' resumes without a reservation: {}", printable(next->request.task), done.error().message));
    done = {};
  }
  const std::lock_guard lock(mutex_);
  was_refused_ = is_refused || (!done && was_refused_);
  // What goes on as before has no trouble.
  if (!done && !plans_) trouble_ = done.error();
  return done;
}

Status CameraStream::try_change(const Begun& next, Start start) {
  const wire::StartStream& request = next->request;
  std::shared_ptr<camera::FrameReader> camera;
  std::shared_ptr<const EventSource> publisher;
  TIDELINE_TRY(StreamProgram program, StreamProgram::read(request, next->inputs));
  std::optional<HostedDispatch> terms = std::exchange(program.task.dispatch, std::nullopt);
  const std::optional<HostedBudget> wanted_budget = std::exchange(program.task.budget, std::nullopt);
  if (!terms) terms = implied_dispatch(request, place_.node, place_.workers);
  const std::uint64_t interval_us = terms ? terms->interval_us : request.interval_us;
  {
    const std::lock_guard lock(mutex_);
    // Whoever has lost sight of it asks for the same again.
    const bool is_same = request == now_->request && next->inputs == now_->inputs && next->owner == now_->owner;
    if (has_usable_plans() && !lacks_segment() && is_same && !was_refused_) return {};
    if (plans_missing_ > 0) routes_.mark_lost();
    // A file that is read in full has no rate of its own, and would begin again.
    const bool keeps_rate = interval_us == interval_us_ || (camera_ && camera_->is_lossless());
    if (request.camera == now_->request.camera && keeps_rate && request.every_frame == now_->request.every_frame &&
        reads_camera_alike(request, now_->request))
      camera = camera_;
    // Its filters keep their state across a change of the plan.
    if (request.task == now_->request.task && request.sinks == now_->request.sinks && format_of(*next) == format_of(*now_))
      publisher = publisher_;
  }
  TIDELINE_TRY(std::shared_ptr<const Hosted> hosted, host(*next, std::move(program), rate_of(interval_us)));
  const TaskProgram& task = hosted->program.task;
  if (!publisher && !request.sinks.empty() && !task.takes_crops()) {
    TIDELINE_TRY(publisher, place_.sinks.subscribe(request, next->inputs));
  }
  if (sinks_need_images(publisher.get()) && is_video(codec_of(request)))
    return Error{ErrorCode::kInvalidArgument,
                 "a sink of the node needs images, but this node forwards the camera's video without decoding it: "
                 "remove `video` or `key_frames` from the task"};
  if (task.signal || task.takes_crops()) {
    camera.reset();
  } else if (!camera) {
    TIDELINE_TRY(camera, open(request, interval_us,
                              camera::demand_for(request.frame_scale, needs_images(request, publisher.get(), task))));
  }
  if (terms) set_drop_rule(*terms, request, camera.get(), task);
  // A new model version is a new stream, which takes over the reservation of its task.
  const std::string account = task.fleet.empty() ? id_.hex() : fmt::format(" {} {}", task.fleet, request.task);
  const StreamCaller caller{place_.transport, place_.node, place_.address, session_owner(*next),
                            wire::account_named(place_.node + account)};
  TIDELINE_TRY(std::shared_ptr<SourceGates> gates, hosted->program.make_gates(request, caller, stop_));
  wire::StartStream allowed = request;
  std::shared_ptr<StreamBudget> budget;
  if (wanted_budget) {
    TIDELINE_TRY(budget, hosted->program.keep_budget(budget_, *wanted_budget, request, caller, stop_));
    budget->restrict_plans(allowed, *terms, place_.workers);
  }
  if (start == Start::kWithoutShares)
    for (wire::StartStream::Part& part : allowed.parts)
      for (wire::ProgramStage& stage : part.program.stages) stage.share = {};
  // No frames are taken meanwhile.
  const auto release_plans = [this] {
    std::shared_ptr<Executor> released;
    const std::lock_guard lock(mutex_);
    released.swap(plans_);
  };
  StreamRoutes::Change routes{.terms = terms,
                              .open = hosted->program.opener(allowed, caller),
                              .takes_frames = hosted == hosted_ && takes_frames_of(request, now_->request),
                              .takes_any = start == Start::kAnyPlan,
                              .on_vacant = release_plans,
                              .has_callers = task.takes_crops()};
  // After the swap it holds the previous plans, whose end must not happen under the lock.
  TIDELINE_TRY(std::shared_ptr<Executor> plans, routes_.follow(allowed, caller, std::move(routes), stop_));
  if (publisher) place_.sinks.expect(*publisher, hosted->windows ? &hosted->windows->feed() : nullptr);
  std::unique_lock lock(mutex_);
  publisher_ = std::move(publisher);
  std::swap(plans_, plans);
  camera_ = std::move(camera);
  // What is known of other pictures holds as long as the same is asked of them.
  if (hosted != hosted_ || request.gates != now_->request.gates || request.outputs != now_->request.outputs) gates_.swap(gates);
  hosted_.swap(hosted);
  budget_.swap(budget);
  terms_ = std::move(terms);
  now_ = next;
  interval_us_ = interval_us;
  trouble_.reset();
  plans_missing_ = 0;
  lock.unlock();
  return task.takes_crops() ? take_crops() : Status();
}

Result<std::unique_ptr<camera::FrameReader>> CameraStream::open(const wire::StartStream& request, std::uint64_t interval_us,
                                                                const camera::FrameDemand& demand) const {
  const std::chrono::microseconds interval(interval_us);
  if (request.moment_age_ms > 0) {
    const std::chrono::milliseconds age_max(request.moment_age_ms);
    if (age_max > limits::kPictureAgeMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("a frame's age is at most {} minutes", limits::kPictureAgeMax.count())};
    return std::unique_ptr<camera::FrameReader>(std::make_unique<MomentSource>(request.camera, age_max, interval));
  }
  TIDELINE_TRY(const NodeSource source, find_source(place_.cameras, request.camera, Content::kImages));
  camera::CameraSettings settings = source.settings(rate_of(interval_us));
  // Whole pictures beside the answers are made here, and then there is nothing left to gain.
  const Codec codec = codec_of(request);
  settings.video = is_video(codec) && !request.wants_pictures;
  settings.key_frames = settings.key_frames || codec == kKeyFrames;
  settings.demand = demand;
  if (request.every_frame) settings = camera::with_every_frame(std::move(settings));
  return place_.open(settings);
}

std::optional<SteadyTime> CameraStream::prepare() {
  {
    const std::lock_guard lock(mutex_);
    if (has_usable_plans()) {
      install_at_ = {};
      return std::nullopt;
    }
  }
  // A coordinator may bring a plan during the back-off.
  if (Clock::now() < install_at_) return std::min(install_at_, Clock::now() + kLook);
  {
    const std::unique_lock changing(change_mutex_, std::try_to_lock);
    // Another thread is installing it.
    if (!changing) return Clock::now() + kLook;
    // Only a change writes now_, so it is current under this lock and not before.
    const Begun again = now_;
    const Status changed = change(again, Start::kAnyPlan);
    if (changed) {
      install_backoff_.reset();
      return std::nullopt;
    }
    // No retry cures a camera or a sink that the node's files no longer name, and there may be no coordinator to report it.
    if (changed.error().code == ErrorCode::kInvalidArgument && refusal_log_.allow(Clock::now()))
      log(LogLevel::kWarning, fmt::format("task '{}' cannot resume: {}", again->request.task, changed.error().message));
  }
  place_.has_news();
  install_at_ = Clock::now() + install_backoff_.next();
  return Clock::now() + kLook;
}

void CameraStream::note_retry(const Error& error) {
  if (error.code == ErrorCode::kOverloaded || error.code == ErrorCode::kCancelled) return;
  const std::lock_guard lock(mutex_);
  if (!std::exchange(outage_, error))
    log(LogLevel::kWarning,
        fmt::format("task '{}': its {} wait: {}", now_->request.task, camera_ ? "frames" : "windows", error.message));
  if (error.code == ErrorCode::kNotFound) ++plans_missing_;
}

void CameraStream::store(Completion& done) {
  if (done.requeue()) {
    if (!done.response) note_retry(done.response.error());
    return;
  }
  const FrameInfo& frame = done.request.frame;
  Result<InferResponse>& result = done.response;
  Begun now;
  bool is_crop = false;
  KeptAnswer kept;
  std::shared_ptr<StreamBudget> budget;
  std::shared_ptr<const EventSource> publisher;
  {
    const std::lock_guard lock(mutex_);
    now = now_;
    if (result) kept.answer.gates = gate_words(now->request.gates, *result, hosted_->program.task.filters);
    is_crop = hosted_->program.task.takes_crops();
    publisher = publisher_;
    budget = budget_;
    outage_.reset();
  }
  kept.answer.taken_ms = frame.taken_ms;
  kept.answer.dropped =
      static_cast<std::uint32_t>(std::min<std::uint64_t>(dropped_->exchange(0), std::numeric_limits<std::uint32_t>::max()));
  kept.answer.latency_us = static_cast<std::uint64_t>(1e3 * done.latency().count());
  if (result) {
    std::string jpeg;
    if (frame.snapshot) jpeg = now->request.wants_pictures ? *frame.snapshot : camera::picture_head(*frame.snapshot);
    // The outputs of a crop are stored with its box.
    const std::span<const Tensor> outputs(result->outputs.data(), is_crop ? 0 : result->outputs.size());
    const SampledFrame sampled = budget ? budget->sample(done.request) : SampledFrame();
    auto whole = keep(*result, outputs, write_result_details(frame, *result, sampled), jpeg, kept.answer);
    if (whole)
      kept = std::move(*whole);
    else
      result = whole.error();
  }
  if (!result) {
    kept.answer.failed = 1;
    kept.answer.why = result.error();
  }
  {
    const std::lock_guard lock(mutex_);
    // What came behind it builds on its frames, unless a key frame has come since.
    if (!result && frame.is_video && frame.number >= key_frame_ && camera_) camera_->begin_anew();
    const auto has_lost = [](const wire::Absent& one) { return one.code == ErrorCode::kNotFound; };
    const bool is_missing = result ? std::any_of(result->absent.begin(), result->absent.end(), has_lost)
                                   : result.error().code == ErrorCode::kNotFound;
    plans_missing_ = is_missing ? plans_missing_ + 1 : 0;
  }
  const auto stored = place_.store.add(id_, std::move(kept.answer), std::move(kept.payload));
  if (publisher && stored && result) place_.sinks.publish(*publisher, *stored, frame.snapshot);
  if (done.ticket && stored && result) done.ticket->answered(place_.store.mark());
}

bool CameraStream::lacks_segment() const {
  return plans_missing_ >= kPlansMissingMax || routes_.lacks_segment() || (hosted_ && hosted_->is_stale());
}

bool CameraStream::has_usable_plans() const { return plans_ && !(budget_ && budget_->has_withdrawn(*terms_)); }

CameraStream::State CameraStream::state() const {
  const std::lock_guard lock(mutex_);
  State state{.name = now_->request.camera, .camera = {}};
  if (camera_) {
    state.camera = camera_->state();
    if (budget_) state.counts = write_check_report(budget_->report());
  } else if (hosted_) {
    const FrameCounts counts = hosted_->windows ? hosted_->windows->counts() : hosted_->crops->counts();
    state.camera = {.frames = counts.read,
                    .bad = counts.bad,
                    .is_up = !counts.is_away && !counts.ended,
                    .has_ended = counts.ended,
                    .trouble = counts.why};
    state.counts = write_source_counts(counts);
  }
  append_pending_drops(*dropped_, state.counts);
  if (outage_) {
    state.camera.is_up = state.camera.has_ended = false;
    state.camera.trouble = fmt::format("its {} wait: {}", camera_ ? "frames" : "windows", outage_->message);
  }
  state.lacks_plan = lacks_segment() || (trouble_ && trouble_->code == ErrorCode::kNotFound);
  state.is_on_fallback = routes_.is_on_fallback();
  state.lacks_fallback = routes_.lacks_fallback();
  if (trouble_) state.camera.trouble = trouble_->message;
  return state;
}

}  // namespace tideline::streams
