#include "control/tasks/shared_frames.h"

#include <cerrno>
#include <csignal>
#include <system_error>

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include "control/tasks/frame_feed.h"
#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/endpoints/camera_limits.h"
#include "core/platform/process.h"
#include "core/platform/wall_time.h"
#include "runtime/camera/frame_cutter.h"

namespace tideline::fleet {
namespace {

// How long it takes at most to see that this is to end, or that a camera has gone.
constexpr std::chrono::milliseconds kWatchPeriod{200};
constexpr std::chrono::milliseconds kCommandPatience{300};

}  // namespace

Result<std::shared_ptr<SharedFrames>> SharedFrames::open(const FrameOrigin& origin, double rate_hz) {
  std::unique_ptr<camera::Camera> camera;
  if (origin.kind == FrameOrigin::Kind::kAddress) {
    TIDELINE_TRY(camera,
                 camera::Camera::open({.address = origin.text, .rate_hz = rate_hz, .timeout = origin.timeout, .logs = false}));
  }
  const bool is_camera = camera != nullptr;
  std::shared_ptr<SharedFrames> frames(
      new SharedFrames(is_camera ? "" : origin.text, std::move(camera), rate_hz, origin.timeout));
  try {
    frames->thread_ = std::thread([raw = frames.get(), is_camera] { is_camera ? raw->watch_camera() : raw->watch_command(); });
  } catch (const std::system_error&) {
    return Error{ErrorCode::kOverloaded, "[frames] the system gives no thread to read frames with"};
  }
  return frames;
}

SharedFrames::~SharedFrames() {
  stop_.cancel();
  if (thread_.joinable()) thread_.join();
}

std::optional<SharedFrame> SharedFrames::newer_than(std::uint64_t number, SteadyTime deadline) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [&] { return newest_.number > number || state_.has_ended || state_.away_since > 0; });
  return newest_.number > number ? std::optional(newest_) : std::nullopt;
}

SharedFramesState SharedFrames::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

void SharedFrames::publish(std::string bytes, std::int64_t taken_ms) {
  const auto kept = std::make_shared<const std::string>(std::move(bytes));
  const std::lock_guard lock(mutex_);
  newest_ = {.bytes = kept, .taken_ms = taken_ms, .came = std::chrono::steady_clock::now(), .number = newest_.number + 1};
  ++state_.frames;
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

void SharedFrames::watch_camera() {
  bool has_ended = false;
  while (!stop_.cancelled() && !has_ended) {
    const bool is_done = guarded("taking a camera's frame", [&] {
      auto frame = camera_->wait(std::chrono::steady_clock::now() + kWatchPeriod, stop_);
      camera::CameraState seen = camera_->state();
      // The last frame of a file may have arrived between the two calls.
      if (seen.has_ended)
        if (auto last = camera_->take()) frame = std::move(last);
      if (frame) publish(std::move(frame->bytes), frame->taken_ms);
      if (!seen.trouble.empty()) set_outage(camera::Outage{std::move(seen.trouble), seen.away_since});
      const std::lock_guard lock(mutex_);
      state_.bad = seen.bad;
      state_.has_ended = has_ended = seen.has_ended;
      if (has_ended) changed_.notify_all();
    });
    if (!is_done) (void)stop_.wait_for(kWatchPeriod);
  }
}

void SharedFrames::watch_command() {
  Backoff backoff(limits::kReconnectDelayMin, limits::kReconnectDelayMax);
  camera::SourceHealth health(camera::frame_gap_max(timeout_, rate_hz_),
                              "the command writes no frame: expected JPEGs, PNGs or .npy arrays on its standard output",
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
  auto process = Process::start({.words = {"/bin/sh", "-c", command_}, .pipe_output = true});
  if (!process) return process.error().message;
  camera::FrameCutter cutter(limits::kImageFileBytesMax);
  std::string piece(65'536, '\0');
  const auto take_all = [&] {
    while (auto cut = cutter.next()) {
      if (cut->damage.empty()) {
        publish(std::move(cut->frame), wall_ms());
        health.delivered(std::chrono::steady_clock::now());
        continue;
      }
      health.rejected(std::move(cut->damage));
      const std::lock_guard lock(mutex_);
      ++state_.bad;
    }
  };
  while (!stop_.cancelled()) {
    pollfd watched{.fd = process->output(), .events = POLLIN, .revents = 0};
    const bool is_quiet = ::poll(&watched, 1, static_cast<int>(kWatchPeriod.count())) == 0;
    const ssize_t got = is_quiet ? 0 : ::read(process->output(), piece.data(), piece.size());
    if (got < 0 && errno == EINTR) continue;
    if (is_quiet) cutter.pause();
    if (got > 0) cutter.add({piece.data(), static_cast<std::size_t>(got)});
    const bool is_over = got <= 0 && !is_quiet;
    if (is_over) cutter.end();
    take_all();
    if (is_over) break;
    set_outage(health.outage(std::chrono::steady_clock::now()));
  }
  // What the shell has started too.
  (void)::kill(-process->id(), SIGTERM);
  return fmt::format("the command that writes its frames has ended with {}", to_string(process->end(kCommandPatience)));
}

}  // namespace tideline::fleet
