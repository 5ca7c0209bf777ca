#include "runtime/camera/first_frame.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "models/input/typical_image.h"

namespace tideline::camera {
namespace {

// Long enough for a second attempt, which has twice the timeout.
constexpr int kFirstFrameTimeouts = 4;
constexpr std::chrono::milliseconds kFirstFramePoll{200};
// Why a camera refuses is known at once; it may still come a moment later.
constexpr std::chrono::seconds kRefusedPatience{5};
constexpr std::chrono::milliseconds kFirstSoundPoll{20};
// Enough to outlast a fade-in. All frames up to the last one are decoded, which delays the start.
constexpr std::size_t kComparedFrames = 9;
constexpr double kComparedRateHz = 1;

struct DiscardedSound final : SoundListener {
  void take(const SoundBlock& /*block*/) override {}
  void end() override {}
};

// Of sound, an empty frame.
Result<Frame> await_first(Camera& camera, const CameraSettings& settings, const Control& control) {
  const std::chrono::milliseconds period = settings.sound ? kFirstSoundPoll : kFirstFramePoll;
  const std::string shown = without_credentials(settings.address);
  const SteadyTime begin = std::chrono::steady_clock::now();
  while (true) {
    TIDELINE_CHECK_OK(control.check());
    control.report({settings.sound ? "Waiting for sound" : "Waiting for the first frame", 0, 1, shown});
    std::optional<Frame> frame = camera.wait(std::chrono::steady_clock::now() + period, control.cancel);
    const CameraState state = camera.state();
    if (settings.sound && state.frames > 0) return Frame{};
    if (!frame) frame = camera.take();
    if (frame) return std::move(*frame);
    const auto waited = std::chrono::steady_clock::now() - begin;
    if (!state.has_ended && waited <= kFirstFrameTimeouts * settings.timeout && !(state.is_refused && waited > kRefusedPatience))
      continue;
    const std::string why =
        state.trouble.empty() ? fmt::format("{} {}", shown, state.has_ended ? "has none" : "sends nothing") : state.trouble;
    return Error{ErrorCode::kDisconnected, fmt::format("no {} has come: {}", settings.sound ? "sound" : "picture", why)};
  }
}

}  // namespace

Result<Frame> first_frame(const CameraSettings& settings, const Control& control) {
  TIDELINE_TRY(const auto camera, Camera::open(settings));
  return await_first(*camera, settings, control);
}

Result<Frame> typical_frame(CameraSettings settings, const Control& control) {
  if (!is_video_file(settings.address)) return first_frame(settings, control);
  settings.rate_hz = kComparedRateHz;
  settings.real_time = false;
  TIDELINE_TRY(const auto camera, Camera::open(settings));
  std::vector<Frame> frames;
  std::vector<Bytes> sizes;
  TIDELINE_TRY(std::optional<Frame> frame, await_first(*camera, settings, control));
  while (frame) {
    sizes.push_back(frames.emplace_back(std::move(*frame)).bytes.size());
    if (frames.size() == kComparedFrames) break;
    frame = camera->wait(std::chrono::steady_clock::now() + settings.timeout, control.cancel);
  }
  TIDELINE_CHECK_OK(control.check());
  return std::move(frames[typical_image(sizes)]);
}

Status await_sound(CameraSettings settings, const Control& control) {
  settings.sound = true;
  settings.logs = false;
  // Every source has it, and one channel gives no note on the mean.
  settings.channel = 1;
  DiscardedSound discarded;
  TIDELINE_TRY(const auto camera, Camera::open(settings, &discarded));
  TIDELINE_CHECK_OK(await_first(*camera, settings, control));
  return {};
}

}  // namespace tideline::camera
