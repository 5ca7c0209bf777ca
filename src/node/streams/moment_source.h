// MomentSource: takes the place of the camera in a stream of a group. At every interval it gives the word for a new moment, for
// which other nodes take the pictures of their own cameras (runtime/camera/camera_moment.h). Thread-safe.
#pragma once

#include <atomic>
#include <string>

#include "node/streams/camera_stream.h"

namespace tideline::streams {

class MomentSource final : public camera::FrameReader {
 public:
  // `camera`: as those nodes call theirs.
  MomentSource(std::string camera, std::chrono::milliseconds age_max, Nanos interval);
  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  camera::CameraState state() const override { return {.frames = moments_, .is_up = true, .trouble = {}}; }

 private:
  const std::string camera_;
  const std::chrono::milliseconds age_max_;
  const Nanos interval_;
  const std::uint64_t first_;  // others may ask the same cameras
  std::atomic<std::uint64_t> moments_{0};
  SteadyTime due_ = std::chrono::steady_clock::now();  // of the thread that waits
};

}  // namespace tideline::streams
