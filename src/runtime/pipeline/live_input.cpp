#include "runtime/pipeline/live_input.h"

#include <filesystem>

#include "core/base/address_parts.h"
#include "core/endpoints/reading_source.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/camera/first_frame.h"
#include "runtime/pipeline/recording_feed.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline {
namespace {

class CameraInput final : public LiveInput {
 public:
  CameraInput(camera::CameraSettings settings, TempFolder folder) : settings_(std::move(settings)), folder_(std::move(folder)) {}

  std::string first() const override { return folder_.path() + "/first.jpg"; }
  bool replaces_frames() const override { return settings_.real_time; }

  Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, const LiveInputOptions& options) const override {
    camera::CameraSettings settings = settings_;
    settings.logs = true;
    settings.demand = camera::demand_for(frame_scale(loaded), options.wants_whole);
    TIDELINE_TRY(auto camera, camera::Camera::open(settings));
    return std::shared_ptr<FrameFeed>(std::make_shared<RecordingFeed>(std::make_shared<CameraFeed>(
        std::move(camera), [&loaded](std::string_view bytes) { return read_frame(loaded, bytes); },
        camera::frame_gap_max(settings), [demand = settings.demand] { return demand; },
        picture_tensor(loaded.chain).value_or(0))));
  }

 private:
  const camera::CameraSettings settings_;
  const TempFolder folder_;
};

}  // namespace

bool is_live_input(std::string_view input) {
  if (input.starts_with("${") || camera::address_kind(input) != camera::AddressKind::kNone) return true;
  if (series::names_readings(input)) return true;
  // A malformed address is refused as one: the error for a missing file would repeat its password.
  std::error_code ignored;
  return looks_like_url(input) && !std::filesystem::exists(input, ignored);
}

Result<std::vector<Tensor>> read_frame(const LoadedModel& loaded, std::string_view bytes) {
  if (picture_tensor(loaded.chain))
    if (const auto info = image_info(std::as_bytes(std::span(bytes))); !info) return info.error();
  return read_input_bytes(loaded, bytes, "a frame");
}

Result<std::unique_ptr<LiveInput>> LiveInput::open(camera::CameraSettings settings, const Control& control) {
  TIDELINE_TRY(TempFolder folder, TempFolder::make("tideline-live"));
  std::unique_ptr<LiveInput> live = std::make_unique<CameraInput>(settings, std::move(folder));
  settings.logs = false;
  // A sample is not worth a device, and its fallback would be logged twice.
  settings.hwaccel.clear();
  TIDELINE_TRY(const camera::Frame frame, camera::typical_frame(settings, control));
  TIDELINE_CHECK_OK(write_file_atomic(live->first(), frame.bytes));
  return live;
}

}  // namespace tideline
