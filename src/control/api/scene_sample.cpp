#include "control/api/scene_sample.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/live_input.h"

namespace tideline {
namespace {

constexpr std::size_t kSceneFramesMin = 40, kSceneFramesMax = 160;
constexpr Bytes kSceneBytesMax = Bytes{256} << 20U;

struct SceneFrames {
  std::vector<std::string> files;
  Bytes bytes = 0;

  bool is_full() const { return files.size() >= kSceneFramesMax || bytes >= kSceneBytesMax; }
  void add(std::string file) { bytes += files.emplace_back(std::move(file)).size(); }
};

Result<SceneFrames> record_frames(const std::string& address, double rate_hz, const Control& control) {
  const camera::CameraSettings settings{.address = address, .rate_hz = rate_hz, .real_time = !camera::is_video_file(address)};
  TIDELINE_TRY(const auto reader, camera::Camera::open(settings));
  SceneFrames frames;
  while (!frames.is_full()) {
    control.report({"Sampling frames", frames.files.size(), kSceneFramesMax, ""});
    auto frame =
        reader->wait(std::chrono::steady_clock::now() + settings.timeout + camera::frame_gap_max(settings), control.cancel);
    TIDELINE_CHECK_OK(control.check());
    if (!frame && reader->state().has_ended) break;
    if (!frame) return Error{ErrorCode::kDisconnected, "the camera sends no frames: " + reader->state().trouble};
    frames.add(std::move(frame->bytes));
  }
  return frames;
}

Result<SceneFrames> read_frames(const std::string& folder, const LoadedModel& loaded) {
  TIDELINE_TRY(const std::vector<std::string> paths, input_files(loaded, folder));
  SceneFrames frames;
  for (std::size_t i = 0; i < paths.size() && !frames.is_full(); ++i) {
    TIDELINE_TRY(std::string file, read_file(paths[i], limits::kImageFileBytesMax));
    if (const auto info = image_info(std::as_bytes(std::span(file))); !info) return with_context(info.error(), paths[i]);
    frames.add(std::move(file));
  }
  return frames;
}

}  // namespace

Result<SceneSample> sample_scene(const std::string& source, double rate_hz, const LoadedModel& loaded, const Control& control) {
  TIDELINE_TRY(const SceneFrames frames,
               is_live_input(source) ? record_frames(source, rate_hz, control) : read_frames(source, loaded));
  const std::size_t count = frames.files.size();
  if (count < kSceneFramesMin)
    return Error{
        ErrorCode::kInvalidArgument,
        fmt::format(
            "expected at least {} frames, found {}: give --input a camera, a folder of images, or a video of {:.0f} s or more",
            kSceneFramesMin, count, kSceneFramesMin / rate_hz)};
  TIDELINE_TRY(TempFolder fitted, TempFolder::make("tideline-fitted"));
  TIDELINE_TRY(TempFolder held_out, TempFolder::make("tideline-held-out"));
  for (std::size_t i = 0; i < count; ++i) {
    const bool is_png = image_format(std::as_bytes(std::span(frames.files[i]))) == ImageFormat::kPng;
    const TempFolder& folder = i < count * 3 / 8 ? fitted : held_out;
    TIDELINE_CHECK_OK(write_file_atomic(fmt::format("{}/{:04}.{}", folder.path(), i, is_png ? "png" : "jpg"), frames.files[i]));
  }
  return SceneSample{std::move(fitted), std::move(held_out)};
}

}  // namespace tideline
