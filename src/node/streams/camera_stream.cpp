#include "node/streams/camera_stream.h"

#include <algorithm>
#include <system_error>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "core/endpoints/camera_limits.h"
#include "node/daemon/streams.h"
#include "node/streams/moment_source.h"
#include "node/streams/picture_head.h"
#include "runtime/camera/video_piece.h"

namespace tideline::streams {
namespace {

using Clock = std::chrono::steady_clock;

// So often a thread looks whether something else is wanted of it.
constexpr std::chrono::milliseconds kLook{500};
// The shares of a plan that has just gone may be free a little later.
constexpr int kRoomTries = 8;
constexpr std::chrono::milliseconds kRoomDelay{100}, kRoomDelayMax{500};
// One missing stage is installed again by the client. When that helps nothing, a node lacks the segment itself.
constexpr int kPlansMissingMax = 3;

class RealCamera final : public PictureSource {
 public:
  explicit RealCamera(std::unique_ptr<camera::Camera> camera) : camera_(std::move(camera)) {}
  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    return camera_->wait(deadline, cancel);
  }
  camera::CameraState state() const override { return camera_->state(); }
  void begin_anew() override { camera_->begin_anew(); }

 private:
  const std::unique_ptr<camera::Camera> camera_;
};

// How the pictures leave this node, where another one decodes them.
Codec codec_of(const wire::StartStream& request) {
  const std::vector<wire::ProgramStage>& stages = request.parts.front().program.stages;
  return stages.empty() ? Codec{} : stages.front().codec_out;
}

// The nodes of the plan as this one reaches them.
Result<Cluster> cluster_of(const StreamPlace& place, const wire::StartStream& request) {
  Cluster cluster;
  cluster.nodes.push_back({.name = place.node, .host = place.address.host, .port = place.address.port});
  for (const wire::StartStream::Part& part : request.parts) {
    std::size_t from = 0;
    for (const wire::Forward::Hop& hop : part.way) {
      TIDELINE_TRY(const Address address, parse_address(hop.address));
      const std::size_t to = node_index(cluster, hop.node);
      if (to == cluster.nodes.size()) cluster.nodes.push_back({.name = hop.node, .host = address.host, .port = address.port});
      const Link link{.from = static_cast<NodeId>(from),
                      .to = static_cast<NodeId>(to),
                      .bytes_per_s = 1,
                      .host = address.host,
                      .port = address.port};
      const auto is_there = [&](const Link& other) { return other.from == link.from && other.to == link.to; };
      if (from == to) return Error{ErrorCode::kInvalidArgument, "[streams] the plan has a way that leads nowhere"};
      if (std::none_of(cluster.links.begin(), cluster.links.end(), is_there)) cluster.links.push_back(link);
      from = to;
    }
  }
  std::sort(cluster.links.begin(), cluster.links.end(),
            [](const Link& a, const Link& b) { return std::pair(a.from, a.to) < std::pair(b.from, b.to); });
  return cluster;
}

// The outputs, and the picture behind them.
Result<KeptAnswer> keep(const RunAnswer& result, const std::string& picture, wire::StreamAnswer answer) {
  Bytes bytes = picture.size();
  for (const Tensor& output : result.outputs) bytes += output.data.size();
  if (bytes > limits::kPingPayloadBytesMax)
    return Error{ErrorCode::kUnsupported, fmt::format("[streams] an answer of {} is too large to keep", format_bytes(bytes))};
  answer.ending = result.ending;
  answer.caches = result.caches;
  answer.absent = result.absent;
  for (const StageReport& stage : result.stages)
    answer.stages.push_back({.node = stage.node,
                             .compute_ns = static_cast<std::uint64_t>(1e6 * stage.compute.count()),
                             .coding_ns = static_cast<std::uint64_t>(1e6 * (stage.decode + stage.encode).count()),
                             .bytes = stage.bytes});
  std::string payload;
  payload.reserve(bytes);
  for (const Tensor& output : result.outputs) {
    const auto index = static_cast<std::uint16_t>(answer.tensors.size());
    TIDELINE_TRY(wire::WireTensor tensor, wire::wire_tensor(index, output.spec.dtype, output.spec.shape));
    answer.tensors.push_back(std::move(tensor));
    payload.append(reinterpret_cast<const char*>(output.data.data()), output.data.size());
  }
  answer.picture_bytes = static_cast<std::uint32_t>(picture.size());
  return KeptAnswer{std::move(answer), payload + picture};
}

}  // namespace

Result<std::unique_ptr<PictureSource>> open_camera(const camera::CameraSettings& settings) {
  TIDELINE_TRY(auto opened, camera::Camera::open(settings));
  return std::unique_ptr<PictureSource>(std::make_unique<RealCamera>(std::move(opened)));
}

CameraStream::CameraStream(const StreamPlace& place, StreamStore::Stream begins)
    : place_(place), id_(begins.request.id), now_(std::make_shared<const StreamStore::Stream>(std::move(begins))) {}

void CameraStream::stop(Nanos patience) {
  stop_.cancel();
  {
    std::unique_lock lock(mutex_);
    changed_.notify_all();
    changed_.wait_for(lock, patience, [&] { return in_flight_ == 0; });
  }
  give_up_.cancel();
  // Whoever changes it ends first, and begins no thread any more.
  const std::lock_guard changing(change_mutex_);
  if (sending_.joinable()) sending_.join();
  if (keeping_.joinable()) keeping_.join();
}

Status CameraStream::begin_threads() {
  if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "[streams] the stream ends"};
  try {
    if (!keeping_.joinable()) keeping_ = std::thread([this] { keep_answers(); });
    if (!sending_.joinable()) sending_ = std::thread([this] { send_pictures(); });
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kOverloaded, fmt::format("[streams] cannot start a thread for a camera: {}", error.what())};
  }
  return {};
}

Status CameraStream::start(const StreamStore::Stream& next) {
  const std::lock_guard changing(change_mutex_);
  TIDELINE_CHECK_OK(change(std::make_shared<const StreamStore::Stream>(next)));
  return begin_threads();
}

void CameraStream::resume() {
  const std::lock_guard changing(change_mutex_);
  const Status begun = begin_threads();
  const std::lock_guard lock(mutex_);
  if (!begun) trouble_ = begun.error();
}

Status CameraStream::change(const Begun& next) {
  const wire::StartStream& request = next->request;
  std::shared_ptr<PictureSource> camera;
  {
    const std::lock_guard lock(mutex_);
    // Whoever has lost sight of it asks for the same again.
    const bool is_same = request == now_->request && next->inputs == now_->inputs;
    if (client_ && camera_ && plans_missing_ < kPlansMissingMax && is_same) return {};
    if (request.camera == now_->request.camera && request.interval_us == now_->request.interval_us &&
        codec_of(request) == codec_of(now_->request))
      camera = camera_;
  }
  Status done;
  if (!camera) {
    auto opened = open(request);
    if (opened)
      camera = std::move(*opened);
    else
      done = opened.error();
  }
  std::shared_ptr<StreamGates> gates;
  if (done && !request.gates.empty()) {
    auto made = StreamGates::make(request);
    if (made)
      gates = std::move(*made);
    else
      done = made.error();
  }
  std::shared_ptr<ClusterClient> client;
  if (done) {
    auto installed = install(*next);
    if (installed)
      client = std::move(*installed);
    else
      done = installed.error();
  }
  const std::lock_guard lock(mutex_);
  if (!done) {
    // What goes on as before has no trouble.
    if (!client_) trouble_ = done.error();
    return done;
  }
  client_ = std::move(client);
  camera_ = std::move(camera);
  // What is known of other pictures holds as long as the same is asked of them.
  if (!gates_ || request.gates != now_->request.gates || request.outputs != now_->request.outputs) gates_ = std::move(gates);
  now_ = next;
  trouble_.reset();
  plans_missing_ = 0;
  changed_.notify_all();
  return {};
}

Result<std::unique_ptr<PictureSource>> CameraStream::open(const wire::StartStream& request) const {
  const std::chrono::microseconds interval(request.interval_us);
  if (request.moment_age_ms > 0) {
    const std::chrono::milliseconds age_max(request.moment_age_ms);
    if (age_max > limits::kPictureAgeMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("[streams] a picture's age is at most {} minutes", limits::kPictureAgeMax.count())};
    return std::unique_ptr<PictureSource>(std::make_unique<MomentSource>(request.camera, age_max, interval));
  }
  if (place_.cameras.empty()) return reads_no_cameras(request.camera);
  const auto found = place_.cameras.find(request.camera);
  if (found == place_.cameras.end()) {
    std::vector<std::string_view> names;
    for (const auto& [name, settings] : place_.cameras) names.push_back(name);
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[streams] the file of `tideline node --cameras` on that node names no camera '{}'{}",
                             request.camera, instead_of(request.camera, names))};
  }
  camera::CameraSettings settings = found->second;
  settings.rate_hz = std::min(1e6 / static_cast<double>(interval.count()), limits::kCameraRateMax);
  // Whole pictures beside the answers are made here, and then there is nothing left to gain.
  const Codec codec = codec_of(request);
  settings.video = is_video(codec) && !request.wants_pictures;
  settings.key_frames = settings.key_frames || codec == kKeyFrames;
  return place_.open(settings);
}

Result<std::shared_ptr<ClusterClient>> CameraStream::install(const StreamStore::Stream& next) {
  TIDELINE_TRY(Cluster cluster, cluster_of(place_, next.request));
  const PlanParts plan{
      .parts = next.request.parts, .roots = next.request.roots, .outputs = next.request.outputs, .endings = next.request.endings};
  std::shared_ptr<ClusterClient> client;
  {
    const std::lock_guard lock(mutex_);
    if (cluster == cluster_) client = client_;
  }
  if (client) {
    TIDELINE_CHECK_OK(client->deploy(plan, stop_));
    return client;
  }
  client = std::make_shared<ClusterClient>(place_.transport, cluster);
  Status installed = client->deploy(plan, stop_);
  Backoff backoff(kRoomDelay, kRoomDelayMax);
  for (int tries = 0; !installed && installed.error().code == ErrorCode::kOverloaded && tries < kRoomTries; ++tries) {
    {
      // What the plan before has of the nodes may be what is lacking. It ends with its last request.
      const std::lock_guard lock(mutex_);
      if (!client_ && tries == 0) break;
      client_.reset();
    }
    if (stop_.wait_for(backoff.next())) break;
    installed = client->deploy(plan, stop_);
  }
  TIDELINE_CHECK_OK(installed);
  const std::lock_guard lock(mutex_);
  cluster_ = std::move(cluster);
  return client;
}

bool CameraStream::is_ready() {
  Begun again;
  {
    const std::lock_guard lock(mutex_);
    if (client_ && camera_) return true;
    again = now_;
  }
  {
    const std::unique_lock changing(change_mutex_, std::try_to_lock);
    if (!changing) {
      // Somebody else does it.
      (void)stop_.wait_for(kLook);
      return false;
    }
    if (change(again)) {
      install_backoff_.reset();
      return true;
    }
  }
  place_.has_news();
  (void)stop_.wait_for(install_backoff_.next());
  return false;
}

void CameraStream::send_pictures() {
  SteadyTime due{};
  std::uint64_t taken = 0;
  std::uint64_t dropped = 0;  // that answers have told of
  std::shared_ptr<PictureSource> camera;
  while (!stop_.cancelled()) {
    bool is_counted = false;  // in in_flight_, and not yet in under_way_
    try {
      if (!is_ready()) continue;
      UnderWay request;
      Begun now;
      {
        std::unique_lock lock(mutex_);
        const auto has_room = [&] { return in_flight_ < now_->request.in_flight; };
        if (!changed_.wait_for(lock, kLook, [&] { return stop_.cancelled() || has_room(); }) || !client_) continue;
        request.client = client_;
        request.gates = gates_;
        now = now_;
        if (camera != camera_) taken = dropped = 0;
        camera = camera_;
      }
      const auto frame = camera->wait(deadline_in(kLook), stop_);
      const camera::CameraState seen = camera->state();
      if (!frame) {
        if (seen.has_ended) (void)stop_.wait_for(kLook);
        continue;
      }
      request.arrived = Clock::now();
      ++taken;
      // A camera may send more often than it was asked to. Its clock is its own, so that a little too early is in time.
      const Nanos interval = std::chrono::microseconds(now->request.interval_us);
      if (request.arrived < due - interval / 2) {
        camera->begin_anew();
        continue;
      }
      due = std::max(due, request.arrived - interval) + interval;
      {
        // Before it is sent: stop() either prevents this request or waits for it.
        const std::lock_guard lock(mutex_);
        if (stop_.cancelled()) return;
        ++in_flight_;
        is_counted = true;
      }
      request.sequence = ++requests_;
      request.answer.taken_ms = frame->taken_ms;
      const std::uint64_t all_dropped = std::max(dropped, seen.frames - std::min(seen.frames, taken));
      request.answer.dropped = static_cast<std::uint32_t>(all_dropped - std::exchange(dropped, all_dropped));
      const auto video = camera::parse_video_piece(frame->bytes);
      request.is_video = video.has_value();
      if (video)
        request.picture = picture_head(video->width, video->height);
      else
        request.picture = now->request.wants_pictures ? frame->bytes : picture_head(frame->bytes);
      if (request.gates && !video) request.way = request.gates->look_at(frame->bytes);
      if (!request.way.is_hit()) send(*now, frame->bytes, request);
      const std::lock_guard lock(mutex_);
      if (video && video->begins_anew) key_sequence_ = request.sequence;
      under_way_.push_back(std::move(request));
      is_counted = false;
      changed_.notify_all();
    } catch (const std::exception&) {
      report_exception("sending a camera's frame");
      if (is_counted) {
        const std::lock_guard lock(mutex_);
        --in_flight_;
        changed_.notify_all();
      }
      (void)stop_.wait_for(kLook);
    }
  }
}

void CameraStream::send(const StreamStore::Stream& stream, const std::string& picture, UnderWay& request) const {
  const TensorSpec picture_spec{"picture", DType::kUint8, {static_cast<std::int64_t>(picture.size())}};
  std::vector<TensorSpec> specs;
  for (const wire::WireTensor& tensor : stream.request.tensors) specs.push_back({"input", tensor.dtype, tensor.shape});
  std::vector<TensorView> inputs;
  std::span<const std::byte> rest = std::as_bytes(std::span(stream.inputs));
  for (std::size_t i = 0; i < specs.size(); ++i) {
    const std::size_t bytes = stream.request.tensors[i].bytes;
    inputs.push_back({&specs[i], rest.first(bytes)});
    rest = rest.subspan(bytes);
  }
  const std::size_t place = std::min<std::size_t>(stream.request.picture, inputs.size());
  inputs.insert(inputs.begin() + static_cast<std::ptrdiff_t>(place), {&picture_spec, std::as_bytes(std::span(picture))});
  auto ticket = request.client->start(inputs, {.timeout = std::chrono::microseconds(stream.request.patience_us),
                                               .cancel = give_up_,
                                               .geometry = picture_geometry(std::as_bytes(std::span(request.picture)))});
  if (ticket)
    request.ticket = std::move(*ticket);
  else
    request.failed = ticket.error();
}

void CameraStream::keep_answers() {
  while (true) {
    std::optional<UnderWay> request;
    {
      std::unique_lock lock(mutex_);
      const auto is_over = [&] { return stop_.cancelled() && in_flight_ == 0; };
      changed_.wait_for(lock, kLook, [&] { return is_over() || !under_way_.empty(); });
      if (is_over()) return;
      if (under_way_.empty()) continue;
      request.emplace(std::move(under_way_.front()));
      under_way_.pop_front();
    }
    if (!guarded("storing a camera's result", [&] { finish(*request); })) place_.store.count_lost(id_);
    // Destroyed and not assigned to: the ticket goes before the client, which it may be the last to have.
    request.reset();
    {
      const std::lock_guard lock(mutex_);
      --in_flight_;
      changed_.notify_all();
    }
    place_.has_news();
  }
}

void CameraStream::finish(UnderWay& request) {
  Result<RunAnswer> result = request.way.is_hit() ? request.gates->repeat(request.way, request.answer)
                             : request.ticket     ? request.client->finish(*request.ticket)
                                                  : Result<RunAnswer>(*request.failed);
  if (request.gates) request.gates->settle(request.way, result, request.answer);
  KeptAnswer kept{std::move(request.answer), {}};
  if (result) {
    auto whole = keep(*result, request.picture, kept.answer);
    if (whole)
      kept = std::move(*whole);
    else
      result = whole.error();
  }
  kept.answer.latency_us =
      static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - request.arrived).count());
  if (!result) {
    kept.answer.failed = 1;
    kept.answer.why = wire::to_message(result.error(), "");
  }
  {
    const std::lock_guard lock(mutex_);
    // What came behind it builds on its frames, unless a key frame has come since.
    if (!result && request.is_video && request.sequence >= key_sequence_ && camera_) camera_->begin_anew();
    const auto has_lost = [](const wire::Absent& one) { return one.code == ErrorCode::kNotFound; };
    const bool is_missing = result ? std::any_of(result->absent.begin(), result->absent.end(), has_lost)
                                   : result.error().code == ErrorCode::kNotFound;
    plans_missing_ = is_missing ? plans_missing_ + 1 : 0;
  }
  place_.store.add(id_, std::move(kept.answer), std::move(kept.payload));
}

CameraStream::State CameraStream::state() const {
  const std::lock_guard lock(mutex_);
  State state{.name = now_->request.camera, .camera = {}};
  if (camera_) state.camera = camera_->state();
  state.lacks_plan = plans_missing_ >= kPlansMissingMax || (trouble_ && trouble_->code == ErrorCode::kNotFound);
  if (trouble_) state.camera.trouble = trouble_->message;
  return state;
}

}  // namespace tideline::streams
