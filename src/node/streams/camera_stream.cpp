#include "node/streams/camera_stream.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "core/endpoints/camera_limits.h"
#include "core/tensor/lists.h"
#include "net/wire/string_tensors.h"
#include "node/daemon/streams.h"
#include "node/streams/moment_source.h"
#include "runtime/camera/picture_head.h"
#include "runtime/camera/video_piece.h"
#include "runtime/events/position_comment.h"
#include "runtime/gating/source_rules.h"
#include "runtime/pipeline/camera_feed.h"

namespace tideline::streams {
namespace {

using Clock = std::chrono::steady_clock;

// How often the source is polled while it has no plan, or no camera that delivers.
constexpr std::chrono::milliseconds kLook{500};
// The shares of a plan that has just gone may be free a little later.
constexpr int kRoomTries = 8;
constexpr std::chrono::milliseconds kRoomDelay{100}, kRoomDelayMax{500};
// One missing stage is installed again by the client. When that helps nothing, a node lacks the segment itself.
constexpr int kPlansMissingMax = 3;

Result<std::vector<Tensor>> as_input(std::string_view frame) {
  Tensor picture{{"picture", DType::kUint8, {static_cast<std::int64_t>(frame.size())}}, {}};
  picture.data = Buffer::copy_of(std::as_bytes(std::span(frame)));
  std::vector<Tensor> inputs;
  inputs.push_back(std::move(picture));
  return inputs;
}

// The frame among the stream's constant inputs.
SharedInputs with_constants(const StreamStore::Stream& stream, SharedInputs frame) {
  if (stream.request.tensors.empty()) return frame;
  std::vector<Tensor> inputs;
  std::span<const std::byte> rest = std::as_bytes(std::span(stream.inputs));
  for (const wire::WireTensor& tensor : stream.request.tensors) {
    Buffer data = Buffer::copy_of(rest.first(tensor.bytes));
    inputs.push_back({{"input", tensor.dtype, tensor.shape}, std::move(data)});
    rest = rest.subspan(tensor.bytes);
  }
  const std::size_t position = std::min<std::size_t>(stream.request.picture, inputs.size());
  inputs.insert(inputs.begin() + static_cast<std::ptrdiff_t>(position), std::move(copies_of(*frame).front()));
  return share_inputs(std::move(inputs));
}

// How the pictures leave this node, where another one decodes them.
Codec codec_of(const wire::StartStream& request) {
  const std::vector<wire::ProgramStage>& stages = request.parts.front().program.stages;
  return stages.empty() ? Codec{} : stages.front().codec_out;
}

// `publisher` may be null.
bool needs_images(const wire::StartStream& request, const StreamPublisher* publisher) {
  return request.wants_pictures || (publisher != nullptr && publisher->wants_images());
}

wire::StartStream without_shares(wire::StartStream request) {
  for (wire::StartStream::Part& part : request.parts)
    for (wire::ProgramStage& stage : part.program.stages) stage.share = {};
  return request;
}

// The outputs, and the picture behind them.
Result<KeptAnswer> keep(const RunAnswer& result, const std::string& picture, wire::StreamAnswer answer) {
  Bytes bytes = picture.size();
  for (const Tensor& output : result.outputs) bytes += output.data.size();
  if (bytes > limits::kPingPayloadBytesMax)
    return Error{ErrorCode::kUnsupported, fmt::format("[streams] a result of {} is too large to store", format_bytes(bytes))};
  answer.ending = result.ending;
  answer.caches = result.caches;
  answer.absent = result.absent;
  answer.variant = result.origin.variant;
  for (const StageReport& stage : result.stages)
    answer.stages.push_back({.node = stage.node,
                             .compute_ns = static_cast<std::uint64_t>(1e6 * stage.compute.count()),
                             .coding_ns = static_cast<std::uint64_t>(1e6 * (stage.decode + stage.encode).count()),
                             .bytes = stage.bytes});
  std::string payload;
  payload.reserve(bytes);
  for (const Tensor& output : result.outputs) {
    const auto index = static_cast<std::uint16_t>(answer.tensors.size());
    TIDELINE_TRY(wire::WireTensor tensor, wire::raw_tensor(index, view(output)));
    answer.tensors.push_back(std::move(tensor));
    payload.append(reinterpret_cast<const char*>(output.data.data()), output.data.size());
  }
  answer.picture_bytes = static_cast<std::uint32_t>(picture.size());
  return KeptAnswer{std::move(answer), payload + picture};
}

}  // namespace

Result<std::unique_ptr<camera::FrameReader>> open_camera(const camera::CameraSettings& settings) {
  TIDELINE_TRY(auto opened, camera::Camera::open(settings));
  return std::unique_ptr<camera::FrameReader>(std::move(opened));
}

// What the pipeline sees of a stream whose camera and plan change. A frame is started under the plan that it was taken for.
class CameraStream::Current final : public Source, public Executor {
 public:
  explicit Current(CameraStream& stream) : stream_(stream) {}

  Poll poll(const CancelToken& stop) override {
    if (const auto retry = stream_.prepare()) return {.again = retry};
    follow();
    if (!executor_) return {.again = Clock::now() + kLook};
    Poll polled = source_->poll(stop);
    // A later request may name another camera.
    if (!polled.again) polled.again = Clock::now() + kLook;
    if (polled.frame && polled.frame->inputs)
      complete(*polled.frame);
    else
      executor_.reset();
    return polled;
  }

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    InferRequest timed = request;
    timed.timeout = std::chrono::microseconds(now_->request.patience_us);
    // A replaced client must end with its last request: the next plan may need its shares.
    const std::shared_ptr<Executor> executor = std::move(executor_);
    return gates_ ? gates_->start(executor, timed) : executor->start(timed);
  }

  std::uint32_t max_in_flight() const override {
    const std::lock_guard lock(stream_.mutex_);
    return stream_.now_->request.in_flight;
  }

 private:
  void follow() {
    std::unique_lock lock(stream_.mutex_);
    now_ = stream_.now_;
    gates_ = stream_.gates_;
    const bool wanted_images = std::exchange(wants_images_, needs_images(now_->request, stream_.publisher_.get()));
    executor_ = stream_.plans_.executor();
    const std::uint64_t interval_us = std::exchange(interval_us_, now_->request.interval_us);
    if (camera_ == stream_.camera_ && wanted_images == wants_images_ && interval_us == interval_us_) return;
    const auto previous = std::exchange(camera_, stream_.camera_);
    lock.unlock();
    if (camera_ != previous) first_ms_.reset();
    source_ = std::make_unique<LiveSource>(
        std::make_shared<CameraFeed>(camera_, as_input, camera::kDefaultTimeout,
                                     [this] { return camera::demand_for(now_->request.frame_scale, wants_images_); }),
        SourceOptions{.rate_per_s = 1e6 / static_cast<double>(now_->request.interval_us)}, Clock::now(),
        [this] { return now_->request.takes_pixels; });
  }

  // Adds what the plan and the store need.
  void complete(SourceFrame& frame) {
    const Buffer& data = (*frame.inputs)->front().data;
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
    frame.inputs = with_constants(*now_, std::move(*frame.inputs));
  }

  CameraStream& stream_;
  Begun now_;
  std::shared_ptr<camera::FrameReader> camera_;
  std::optional<std::int64_t> first_ms_;  // the time of its first frame, if it is a video that is read in full
  bool wants_images_ = false;
  std::uint64_t interval_us_ = 0;
  std::unique_ptr<LiveSource> source_;
  std::shared_ptr<SourceGates> gates_;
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
    pipeline = pipeline_;
  }
  if (pipeline) {
    pipeline->stop();
    (void)pipeline->wait_for(patience);
  }
  give_up_.cancel();
  // A change that is in progress ends first, and starts no pipeline any more.
  const std::lock_guard changing(change_mutex_);
  if (pipeline_) pipeline_->stop();
  pool_.finish();
}

// REQUIRES: change_mutex_.
Status CameraStream::start_pipeline() {
  if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "[streams] the stream is ending"};
  if (pipeline_) return {};
  const auto current = std::make_shared<Current>(*this);
  const auto on_result = [this](Completion& done) {
    if (!guarded("storing a camera's result", [&] { store(done); })) place_.store.count_lost(id_);
    place_.has_news();
  };
  TIDELINE_TRY(auto pipeline, Pipeline::start(pool_, {.source = current,
                                                      .executor = current,
                                                      .in_flight = std::numeric_limits<std::uint32_t>::max(),
                                                      .cancel = give_up_,
                                                      .on_result = on_result}));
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
  const Begun previous = now_;
  Status done = try_change(next, start);
  if (lacks_room(done, *next)) {
    done = hand_over(next);
    if (!done && now_ != previous) (void)hand_over(previous);
  }
  const std::lock_guard lock(mutex_);
  // What goes on as before has no trouble.
  if (!done && !plans_.first) trouble_ = done.error();
  return done;
}

bool CameraStream::lacks_room(const Status& changed, const StreamStore::Stream& next) const {
  if (changed || changed.error().code != ErrorCode::kOverloaded || !plans_.first) return false;
  // Within one session the client makes room itself.
  const auto cluster = cluster_of(place_.node, place_.address, next.request.parts);
  return cluster && !plans_.first->has_session_for(*cluster, next.owner);
}

Status CameraStream::hand_over(const Begun& next) {
  const std::weak_ptr<const void> previous = plans_.first ? plans_.first->session() : std::weak_ptr<const void>();
  const auto unreserved =
      std::make_shared<const StreamStore::Stream>(StreamStore::Stream{without_shares(next->request), next->inputs, next->owner});
  if (!try_change(unreserved, Start::kFirstPlan)) {
    // Memory or connections are lacking too. No frames are taken meanwhile.
    Plans released;
    const std::lock_guard lock(mutex_);
    std::swap(released, plans_);
  }
  Status done = Error{ErrorCode::kCancelled, "[streams] the stream is ending"};
  Backoff backoff(kRoomDelay, kRoomDelayMax);
  for (int tries = 1; tries <= kRoomTries; ++tries) {
    // The nodes notice the end of a session a moment later, so this is read before the wait.
    const bool may_fit = previous.expired() || tries == kRoomTries;
    if (stop_.wait_for(backoff.next())) break;
    if (!may_fit) continue;
    done = try_change(next, Start::kFirstPlan);
    if (done || done.error().code != ErrorCode::kOverloaded) break;
  }
  return done;
}

Status CameraStream::try_change(const Begun& next, Start start) {
  const wire::StartStream& request = next->request;
  std::shared_ptr<camera::FrameReader> camera;
  std::shared_ptr<StreamPublisher> publisher;
  {
    const std::lock_guard lock(mutex_);
    // Whoever has lost sight of it asks for the same again.
    const bool is_same = request == now_->request && next->inputs == now_->inputs && next->owner == now_->owner;
    if (plans_.first && camera_ && !lacks_segment() && is_same) return {};
    // A file that is read in full has no rate of its own, and would begin again.
    const bool keeps_rate = request.interval_us == now_->request.interval_us || (camera_ && camera_->is_lossless());
    if (request.camera == now_->request.camera && keeps_rate && request.every_frame == now_->request.every_frame &&
        codec_of(request) == codec_of(now_->request))
      camera = camera_;
    // Its filters keep their state across a change of the plan.
    if (request.task == now_->request.task && request.sinks == now_->request.sinks && next->inputs == now_->inputs)
      publisher = publisher_;
  }
  if (!publisher && !request.sinks.empty()) {
    TIDELINE_TRY(publisher, StreamPublisher::make(place_.sinks, place_.node, request, next->inputs));
  }
  if (publisher && publisher->wants_images() && is_video(codec_of(request)))
    return Error{ErrorCode::kInvalidArgument,
                 "[streams] a sink of the node needs images, but this node forwards the camera's video without decoding it: "
                 "remove `video` or `key_frames` from the task"};
  if (!camera) {
    TIDELINE_TRY(camera, open(request, camera::demand_for(request.frame_scale, needs_images(request, publisher.get()))));
  }
  TIDELINE_TRY(std::shared_ptr<SourceGates> gates, make_source_gates(request));
  // After the swap it holds the previous plans, whose end must not happen under the lock.
  TIDELINE_TRY(Plans plans, install(*next, start));
  const std::lock_guard lock(mutex_);
  publisher_ = std::move(publisher);
  std::swap(plans_, plans);
  camera_ = std::move(camera);
  // What is known of other pictures holds as long as the same is asked of them.
  if (!gates_ || request.gates != now_->request.gates || request.outputs != now_->request.outputs) gates_ = std::move(gates);
  now_ = next;
  trouble_.reset();
  plans_missing_ = 0;
  return {};
}

Result<std::unique_ptr<camera::FrameReader>> CameraStream::open(const wire::StartStream& request,
                                                                const camera::FrameDemand& demand) const {
  const std::chrono::microseconds interval(request.interval_us);
  if (request.moment_age_ms > 0) {
    const std::chrono::milliseconds age_max(request.moment_age_ms);
    if (age_max > limits::kPictureAgeMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("[streams] a frame's age is at most {} minutes", limits::kPictureAgeMax.count())};
    return std::unique_ptr<camera::FrameReader>(std::make_unique<MomentSource>(request.camera, age_max, interval));
  }
  if (place_.cameras.empty()) return reads_no_cameras(request.camera);
  const auto found = place_.cameras.find(request.camera);
  if (found == place_.cameras.end()) {
    std::vector<std::string_view> names;
    for (const auto& [name, settings] : place_.cameras) names.push_back(name);
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[streams] that node's cameras file (`tideline node --cameras`) has no camera '{}'{}",
                             request.camera, instead_of(request.camera, names))};
  }
  camera::CameraSettings settings = found->second;
  settings.rate_hz = std::min(1e6 / static_cast<double>(interval.count()), limits::kCameraRateMax);
  // Whole pictures beside the answers are made here, and then there is nothing left to gain.
  const Codec codec = codec_of(request);
  settings.video = is_video(codec) && !request.wants_pictures;
  settings.key_frames = settings.key_frames || codec == kKeyFrames;
  settings.demand = demand;
  if (request.every_frame) settings = camera::with_every_frame(std::move(settings));
  return place_.open(settings);
}

Result<CameraStream::Plans> CameraStream::install(const StreamStore::Stream& stream, Start start) {
  const wire::StartStream& request = stream.request;
  TIDELINE_TRY(Cluster cluster, cluster_of(place_.node, place_.address, request.parts));
  PlanParts parts{.parts = request.parts,
                  .roots = request.roots,
                  .outputs = request.outputs,
                  .endings = request.endings,
                  .variant = request.variant};
  // Only a change writes plans_.
  Plans plans{.first = plans_.first};
  Status installed;
  if (plans.first && plans.first->has_session_for(cluster, stream.owner)) {
    installed = plans.first->replace(parts, stop_);
  } else {
    plans.first = std::make_shared<StreamPlan>(place_.transport, std::move(cluster), parts, stream.owner);
    installed = plans.first->install(stop_);
  }
  if (!installed && (start == Start::kFirstPlan || request.fallback_parts.empty())) return installed.error();
  if (request.fallback_parts.empty()) return plans;
  TIDELINE_TRY(Cluster remaining, cluster_of(place_.node, place_.address, request.fallback_parts));
  parts.parts = request.fallback_parts;
  parts.roots = request.fallback_roots;
  parts.variant = request.fallback_variant;
  const auto fallback = std::make_shared<StreamPlan>(place_.transport, std::move(remaining), std::move(parts), stream.owner);
  TIDELINE_TRY(plans.both, FallbackExecutor::open(place_.transport, request.task, plans.first, fallback, stop_));
  return plans;
}

std::optional<SteadyTime> CameraStream::prepare() {
  {
    const std::lock_guard lock(mutex_);
    if (plans_.first && camera_) return std::nullopt;
  }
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
  return Clock::now() + install_backoff_.next();
}

void CameraStream::store(Completion& done) {
  const FrameInfo& frame = done.request.frame;
  Result<InferResponse>& result = done.response;
  Begun now;
  std::shared_ptr<StreamPublisher> publisher;
  {
    const std::lock_guard lock(mutex_);
    now = now_;
    publisher = publisher_;
  }
  KeptAnswer kept;
  kept.answer.taken_ms = frame.taken_ms;
  kept.answer.dropped =
      static_cast<std::uint32_t>(std::min<std::uint64_t>(frame.dropped, std::numeric_limits<std::uint32_t>::max()));
  kept.answer.latency_us = static_cast<std::uint64_t>(1e3 * done.latency().count());
  if (result) {
    kept.answer.gates = gate_words(now->request.gates, *result);
    std::string jpeg = now->request.wants_pictures ? *frame.snapshot : camera::picture_head(*frame.snapshot);
    auto whole = keep(*result, with_position(std::move(jpeg), frame.position_ms), kept.answer);
    if (whole)
      kept = std::move(*whole);
    else
      result = whole.error();
  }
  if (!result) {
    kept.answer.failed = 1;
    kept.answer.why = wire::to_message(result.error(), "");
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
  if (!publisher || !stored || !result) return;
  publisher->publish(*stored, camera::is_picture_head(*frame.snapshot) ? std::span<const std::byte>()
                                                                       : std::as_bytes(std::span(*frame.snapshot)));
}

bool CameraStream::lacks_segment() const {
  return plans_missing_ >= kPlansMissingMax || (plans_.both && plans_.both->lacks_segment());
}

CameraStream::State CameraStream::state() const {
  const std::lock_guard lock(mutex_);
  State state{.name = now_->request.camera, .camera = {}};
  if (camera_) state.camera = camera_->state();
  state.lacks_plan = lacks_segment() || (trouble_ && trouble_->code == ErrorCode::kNotFound);
  state.is_on_fallback = plans_.both && plans_.both->is_on_fallback();
  state.lacks_fallback = plans_.both && plans_.both->lacks_fallback();
  if (trouble_) state.camera.trouble = trouble_->message;
  return state;
}

}  // namespace tideline::streams
