#include "runtime/pipeline/live_input.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "runtime/pipeline/camera_feed.h"

namespace tideline {
namespace {

// Long enough for a second attempt, which has twice the timeout.
constexpr int kFirstPictureTimeouts = 4;
constexpr std::chrono::milliseconds kLook{200};
// Why a camera refuses is known at once; it may still come a moment later.
constexpr std::chrono::seconds kRefusedPatience{5};

}  // namespace

bool is_live_input(std::string_view input) {
  if (input.starts_with("${") || camera::address_kind(input) != camera::AddressKind::kNone) return true;
  // A malformed address is refused as one: the error for a missing file would repeat its password.
  std::error_code ignored;
  return looks_like_url(input) && !std::filesystem::exists(input, ignored);
}

Result<std::vector<Tensor>> read_frame(const LoadedModel& loaded, std::string_view bytes) {
  if (picture_tensor(loaded.chain))
    if (const auto info = image_info(std::as_bytes(std::span(bytes))); !info) return info.error();
  return read_input_bytes(loaded, bytes, "a frame");
}

LiveInput::LiveInput(camera::CameraSettings settings, TempFolder folder)
    : settings_(std::move(settings)), folder_(std::move(folder)), first_(folder_.path() + "/first.jpg") {}

Result<std::unique_ptr<LiveInput>> LiveInput::open(const std::string& input, double rate_hz, std::chrono::milliseconds timeout,
                                                   const Control& control) {
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-live"));
  std::unique_ptr<LiveInput> live(
      new LiveInput({.address = input, .rate_hz = rate_hz, .timeout = timeout, .logs = false}, std::move(folder)));
  TIDELINE_TRY(const auto camera, camera::Camera::open(live->settings_));
  const SteadyTime begin = std::chrono::steady_clock::now();
  std::optional<camera::Frame> frame;
  while (!frame) {
    TIDELINE_CHECK_OK(control.check());
    control.report({"Waiting for the first frame", 0, 1, camera::without_credentials(live->settings_.address)});
    frame = camera->wait(std::chrono::steady_clock::now() + kLook, control.cancel);
    const camera::CameraState state = camera->state();
    if (!frame) frame = camera->take();
    if (frame) break;
    const auto waited = std::chrono::steady_clock::now() - begin;
    if (state.has_ended || waited > kFirstPictureTimeouts * timeout || (state.is_refused && waited > kRefusedPatience))
      return Error{ErrorCode::kDisconnected,
                   fmt::format("no picture has come: {}",
                               !state.trouble.empty() ? state.trouble
                                                      : fmt::format("{} {}", camera::without_credentials(live->settings_.address),
                                                                    state.has_ended ? "has none" : "sends nothing"))};
  }
  TIDELINE_CHECK_OK(write_file_atomic(live->first_, frame->bytes));
  return live;
}

Result<std::shared_ptr<FrameFeed>> LiveInput::start(const LoadedModel& loaded) const {
  camera::CameraSettings settings = settings_;
  settings.logs = true;
  TIDELINE_TRY(auto camera, camera::Camera::open(settings));
  return std::shared_ptr<FrameFeed>(std::make_shared<CameraFeed>(
      std::move(camera), [&loaded](std::string_view bytes) { return read_frame(loaded, bytes); },
      camera::frame_gap_max(settings)));
}

}  // namespace tideline
