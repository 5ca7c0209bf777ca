// SharedFrames: one camera, or one command that writes pictures, for all tasks that look at it. Each of them sees every frame
// that is the newest when it asks.
//
// A camera that is away is asked again for ever, and a command that ends is started again, with a growing delay. A command
// that writes no frame for its timeout is away, but keeps running. Thread-safe. It has a thread of its own, and ends within a
// second.
//
//   TIDELINE_TRY(const auto frames, SharedFrames::open(task.frames, task.rate_hz));
//   if (const auto frame = frames->newer_than(0, deadline)) use(*frame->bytes);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/fleet/frame_origin.h"
#include "runtime/camera/camera.h"

namespace tideline::fleet {

struct SharedFrame {
  std::shared_ptr<const std::string> bytes;
  std::int64_t taken_ms = 0;  // when the camera took it, since 1970
  SteadyTime came{};          // here
  std::uint64_t number = 0;   // from 1 on
};

struct SharedFramesState {
  std::uint64_t frames = 0;     // that came
  std::uint64_t bad = 0;        // that were damaged
  bool has_ended = false;       // a file is over
  std::string trouble;          // why no frames come, without credentials; empty: they do, or nothing is known yet
  std::int64_t away_since = 0;  // with trouble: the time of the last frame, in ms since 1970; otherwise 0
};

class SharedFrames {
 public:
  // Returns at once. `rate_hz`: what those want together that want most. kInvalidArgument for an address that is none, a part of
  // which the environment lacks; kNotFound for a file that is not there. REQUIRES: an origin of kind kAddress or kCommand.
  static Result<std::shared_ptr<SharedFrames>> open(const FrameOrigin& origin, double rate_hz);
  ~SharedFrames();
  SharedFrames(const SharedFrames&) = delete;
  SharedFrames& operator=(const SharedFrames&) = delete;

  double rate_hz() const { return rate_hz_; }
  std::chrono::milliseconds timeout() const { return timeout_; }
  // The newest frame, if its number is above that one; waits for it until the deadline, unless the camera is away.
  std::optional<SharedFrame> newer_than(std::uint64_t number, SteadyTime deadline);
  SharedFramesState state() const;

 private:
  SharedFrames(std::string command, std::unique_ptr<camera::Camera> camera, double rate_hz, std::chrono::milliseconds timeout)
      : command_(std::move(command)), camera_(std::move(camera)), rate_hz_(rate_hz), timeout_(timeout) {}
  void watch_camera();
  void watch_command();
  // One life of the command; why it has ended.
  std::string run_command(camera::SourceHealth& health);
  void publish(std::string bytes, std::int64_t taken_ms);
  void set_outage(std::optional<camera::Outage> outage);

  const std::string command_;  // empty: a camera
  const std::unique_ptr<camera::Camera> camera_;
  const double rate_hz_;
  const std::chrono::milliseconds timeout_;
  CancelToken stop_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  SharedFrame newest_;
  SharedFramesState state_;
  std::thread thread_;
};

}  // namespace tideline::fleet
