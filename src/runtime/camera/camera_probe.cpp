#include "runtime/camera/camera_probe.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "runtime/camera/frame_scale.h"

namespace tideline::camera {
namespace {

// Long enough for a second attempt, which has twice the timeout.
constexpr int kFirstFrameTimeouts = 4;
constexpr std::chrono::milliseconds kProbePoll{200};
// Why a camera refuses is known at once; it may still come a moment later.
constexpr std::chrono::seconds kRefusedPatience{5};

Result<Frame> first_frame(Camera& camera, const CameraSettings& settings, const Control& control) {
  const std::string shown = without_credentials(settings.address);
  const SteadyTime begin = std::chrono::steady_clock::now();
  while (true) {
    TIDELINE_CHECK_OK(control.check());
    control.report({"Waiting for the first frame", 0, 1, shown});
    std::optional<Frame> frame = camera.wait(std::chrono::steady_clock::now() + kProbePoll, control.cancel);
    const CameraState state = camera.state();
    if (!frame) frame = camera.take();
    if (frame) return std::move(*frame);
    const auto waited = std::chrono::steady_clock::now() - begin;
    if (!state.has_ended && waited <= kFirstFrameTimeouts * settings.timeout && !(state.is_refused && waited > kRefusedPatience))
      continue;
    const std::string why =
        state.trouble.empty() ? fmt::format("{} {}", shown, state.has_ended ? "has none" : "sends nothing") : state.trouble;
    return Error{ErrorCode::kDisconnected, fmt::format("no picture has come: {}", why)};
  }
}

}  // namespace

Result<CameraProbe> probe_camera(const CameraSettings& settings, Nanos measure, const Control& control) {
  TIDELINE_TRY(const auto camera, Camera::open(settings));
  TIDELINE_TRY(Frame frame, first_frame(*camera, settings, control));
  const SteadyTime end = std::chrono::steady_clock::now() + measure;
  while (std::chrono::steady_clock::now() < end && camera->wait(end, control.cancel)) {
  }
  TIDELINE_CHECK_OK(control.check());
  const CameraState state = camera->state();
  CameraProbe probe{.width = state.width, .height = state.height, .cores = state.cores};
  if (frame.scaled.empty()) {
    probe.sample = std::move(frame.bytes);
  } else {
    TIDELINE_TRY(probe.sample, jpeg_of_scaled(*frame.scaled.front().png, frame.bytes));
  }
  return probe;
}

}  // namespace tideline::camera
