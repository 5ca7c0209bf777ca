#include "node/streams/moment_source.h"

#include <algorithm>
#include <random>
#include <utility>

#include "core/platform/wall_time.h"
#include "runtime/camera/camera_moment.h"

namespace tideline::streams {

MomentSource::MomentSource(std::string camera, std::chrono::milliseconds age_max, Nanos interval)
    : camera_(std::move(camera)), age_max_(age_max), interval_(interval), first_(std::uint64_t{std::random_device{}()} << 32U) {}

std::optional<camera::Frame> MomentSource::wait(SteadyTime deadline, const CancelToken& cancel) {
  if (cancel.wait_for(std::min(deadline, due_) - std::chrono::steady_clock::now())) return std::nullopt;
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now < due_) return std::nullopt;
  // One that nobody has waited for is not made up for.
  due_ += interval_;
  if (due_ <= now) due_ = now + interval_;
  const std::uint64_t number = first_ + ++moments_;
  return camera::Frame{.bytes = camera::write_camera_moment({.camera = camera_, .age_max = age_max_, .number = number}),
                       .taken_ms = wall_ms()};
}

}  // namespace tideline::streams
