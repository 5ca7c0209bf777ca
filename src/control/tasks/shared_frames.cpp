#include "control/tasks/shared_frames.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/endpoints/camera_limits.h"
#include "core/platform/wall_time.h"
#include "runtime/camera/frame_cutter.h"
#include "runtime/camera/frame_format.h"
#include "runtime/pipeline/command_output.h"

namespace tideline::fleet {

Result<std::shared_ptr<SharedFrames>> SharedFrames::open(const FrameOrigin& origin, double rate_hz,
                                                         const camera::FrameDemand& demand, bool defers_command) {
  const bool is_camera = origin.kind == FrameOrigin::Kind::kAddress;
  const camera::CameraSettings settings{.address = origin.text,
                                        .rate_hz = rate_hz,
                                        .timeout = origin.timeout,
                                        .logs = false,
                                        .hwaccel = origin.hwaccel,
                                        .demand = demand,
                                        .keeps_video = true};
  // Camera::open() reports a file that is missing.
  std::error_code ignored;
  const bool is_video = is_camera && camera::address_kind(origin.text) == camera::AddressKind::kFile &&
                        std::filesystem::is_regular_file(origin.text, ignored);
  std::unique_ptr<camera::Camera> camera;
  if (is_camera && !is_video) {
    TIDELINE_TRY(camera, camera::Camera::open(settings));
  }
  std::shared_ptr<SharedFrames> frames(
      new SharedFrames(is_camera ? "" : origin.text, std::move(camera), rate_hz, origin.timeout));
  if (frames->camera_) {
    frames->watch_camera();
    return frames;
  }
  try {
    frames->thread_ = std::thread([raw = frames.get(), is_camera, defers_command, settings] {
      if (!is_camera) {
        if (!defers_command || raw->await_start()) raw->watch_command();
      } else if (raw->start_video(settings)) {
        raw->watch_camera();
      }
    });
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "cannot start a thread to read frames"};
  }
  return frames;
}

SharedFrames::~SharedFrames() {
  stop_.cancel();
  if (thread_.joinable()) thread_.join();
  // Its thread uses the other members.
  camera_.reset();
}

class SharedFrames::Reader final : public camera::FrameReader {
 public:
  explicit Reader(std::shared_ptr<SharedFrames> frames) : frames_(std::move(frames)) {}
  ~Reader() override {
    guarded("closing a camera", [this] { frames_->set_demand(this, nullptr); });
  }
  Reader(const Reader&) = delete;
  Reader& operator=(const Reader&) = delete;

  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    std::unique_lock lock(frames_->mutex_);
    if (!std::exchange(frames_->is_awaited_, true)) frames_->changed_.notify_all();
    const camera::CameraState& state = frames_->state_;
    frames_->changed_.wait_until(lock, cancel.source().get_token(), deadline,
                                 [&] { return state.frames > seen_ || state.has_ended; });
    if (std::exchange(seen_, state.frames) == state.frames) return std::nullopt;
    const std::shared_ptr<const camera::Frame> newest = frames_->newest_;
    lock.unlock();
    return *newest;
  }
  camera::CameraState state() const override { return frames_->state(); }
  void want(const camera::FrameDemand& demand) override { frames_->set_demand(this, &demand); }

 private:
  const std::shared_ptr<SharedFrames> frames_;
  std::uint64_t seen_ = 0;  // guarded by the mutex of frames_
};

std::shared_ptr<camera::FrameReader> SharedFrames::reader() { return std::make_shared<Reader>(shared_from_this()); }

camera::CameraState SharedFrames::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

void SharedFrames::set_demand(const Reader* reader, const camera::FrameDemand* demand) {
  const std::lock_guard lock(mutex_);
  if (demand != nullptr)
    demands_[reader] = *demand;
  else
    demands_.erase(reader);
  pass_on_demands();
}

void SharedFrames::pass_on_demands() {
  if (!camera_ || demands_.empty()) return;
  camera::FrameDemand all{.whole = false};
  for (const auto& [who, one] : demands_) {
    all.whole = all.whole || one.whole;
    for (const std::string& scale : one.scales)
      if (std::ranges::find(all.scales, scale) == all.scales.end()) all.scales.push_back(scale);
  }
  camera_->want(all);
}

void SharedFrames::publish(camera::Frame frame, std::uint64_t skipped) {
  listeners_.each([&](Listener& listener) { listener.on_frame(frame); });
  auto kept = std::make_shared<const camera::Frame>(std::move(frame));
  const std::lock_guard lock(mutex_);
  state_.load.format = camera::with_frame(state_.load.format, kept->bytes, camera::largest_of(kept->scaled));
  newest_ = std::move(kept);
  ++state_.frames;
  state_.skipped = skipped;
  state_.trouble.clear();
  state_.away_since = 0;
  changed_.notify_all();
}

void SharedFrames::set_outage(std::optional<camera::Outage> outage) {
  if (!outage) return;
  const std::lock_guard lock(mutex_);
  state_.trouble = std::move(outage->why);
  state_.away_since = outage->since_ms;
  changed_.notify_all();
}

void SharedFrames::start() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(is_awaited_, true)) changed_.notify_all();
}

void SharedFrames::retry_login() {
  const std::lock_guard lock(mutex_);
  if (camera_) camera_->retry_login();
}

bool SharedFrames::await_start() {
  std::unique_lock lock(mutex_);
  return changed_.wait(lock, stop_.source().get_token(), [&] { return is_awaited_; });
}

bool SharedFrames::start_video(const camera::CameraSettings& settings) {
  if (!await_start()) return false;
  const std::lock_guard lock(mutex_);
  guarded("opening a video", [&] {
    auto opened = camera::Camera::open(settings);
    if (opened)
      camera_ = std::move(*opened);
    else
      state_.trouble = opened.error().message;
    pass_on_demands();
  });
  state_.has_ended = camera_ == nullptr;
  changed_.notify_all();
  return camera_ != nullptr;
}

void SharedFrames::watch_camera() {
  camera_->observe([this, &camera = *camera_] { take_from(camera); });
}

void SharedFrames::take_from(camera::Camera& camera) {
  camera::CameraState seen = camera.state();
  if (auto frame = camera.take()) {
    ++taken_;
    // Frames that were replaced before the camera was observed count as skipped.
    publish(std::move(*frame), seen.frames - taken_ + seen.skipped);
  }
  if (!seen.trouble.empty()) set_outage(camera::Outage{std::move(seen.trouble), seen.away_since});
  const std::lock_guard lock(mutex_);
  state_.bad = seen.bad;
  state_.load.cores = seen.load.cores;
  state_.load.video = seen.load.video;
  state_.has_ended = seen.has_ended;
  if (seen.has_ended) changed_.notify_all();
}

void SharedFrames::watch_command() {
  Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
  camera::SourceHealth health(camera::frame_gap_max(timeout_, rate_hz_),
                              "the command writes no frame: expected JPEGs, PNGs or .npy arrays on its standard output (for CSV "
                              "or JSON lines, add `fields`)",
                              std::chrono::steady_clock::now());
  while (!stop_.cancelled()) {
    guarded("reading a command's frames", [&] {
      const std::uint64_t before = state().frames;
      const std::string why = run_command(health);
      if (stop_.cancelled()) return;
      if (state().frames > before) backoff.reset();
      health.failed(fmt::format("{}; it is started again", why));
    });
    guarded("reporting an outage", [&] { set_outage(health.outage(std::chrono::steady_clock::now())); });
    (void)stop_.wait_for(backoff.next());
  }
}

std::string SharedFrames::run_command(camera::SourceHealth& health) {
  camera::FrameCutter cutter(limits::kImageFileBytesMax);
  const auto take_all = [&] {
    while (auto cut = cutter.next()) {
      if (cut->damage.empty()) {
        publish({std::move(cut->frame), wall_ms(), std::chrono::steady_clock::now()});
        health.delivered(std::chrono::steady_clock::now());
        continue;
      }
      health.rejected(std::move(cut->damage));
      const std::lock_guard lock(mutex_);
      ++state_.bad;
    }
  };
  const CommandEnd end = read_command_output(command_, stop_, [&](std::string_view piece) {
    if (piece.empty())
      cutter.pause();
    else
      cutter.add(piece);
    take_all();
    set_outage(health.outage(std::chrono::steady_clock::now()));
    return true;
  });
  if (!stop_.cancelled()) cutter.end();
  take_all();
  return "the command that writes its frames " + end.text;
}

}  // namespace tideline::fleet
