#include "runtime/camera/first_frame.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"

namespace tideline::camera {
namespace {

// Long enough for a second attempt, which has twice the timeout.
constexpr int kFirstFrameTimeouts = 4;
constexpr std::chrono::milliseconds kFirstFramePoll{200};
// Why a camera refuses is known at once; it may still come a moment later.
constexpr std::chrono::seconds kRefusedPatience{5};

}  // namespace

Result<Frame> first_frame(const CameraSettings& settings, const Control& control) {
  TIDELINE_TRY(const auto camera, Camera::open(settings));
  const std::string shown = without_credentials(settings.address);
  const SteadyTime begin = std::chrono::steady_clock::now();
  while (true) {
    TIDELINE_CHECK_OK(control.check());
    control.report({"Waiting for the first frame", 0, 1, shown});
    std::optional<Frame> frame = camera->wait(std::chrono::steady_clock::now() + kFirstFramePoll, control.cancel);
    const CameraState state = camera->state();
    if (!frame) frame = camera->take();
    if (frame) return std::move(*frame);
    const auto waited = std::chrono::steady_clock::now() - begin;
    if (!state.has_ended && waited <= kFirstFrameTimeouts * settings.timeout && !(state.is_refused && waited > kRefusedPatience))
      continue;
    const std::string why =
        state.trouble.empty() ? fmt::format("{} {}", shown, state.has_ended ? "has none" : "sends nothing") : state.trouble;
    return Error{ErrorCode::kDisconnected, fmt::format("no picture has come: {}", why)};
  }
}

}  // namespace tideline::camera
