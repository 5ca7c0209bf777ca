#include "control/api/scene_sample.h"
#include <filesystem>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "runtime/camera/camera.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/pipeline/scaled_input.h"

namespace tideline {
namespace {

constexpr std::size_t kFewFrames = 10;

// A running task encodes the scaled pixels. A JPEG's artefacts move the original's scores, and video that smooths them would be
// charged for that. So the JPEG is taken only if there are no such pixels, or a whole sample of them would be too large.
std::string sampled_file(camera::Frame frame) {
  if (frame.scaled.empty() || frame.scaled.front().png->size() > SceneFrames::kBytesMax / SceneFrames::kCountMax)
    return std::move(frame.bytes);
  return *frame.scaled.front().png;
}

Result<SceneFrames> record_frames(const std::string& address, double rate_hz, const LoadedModel& loaded, const Control& control) {
  const bool takes_png = loaded.chain.input && loaded.chain.input->encoding == ImageEncoding::kAny;
  const camera::CameraSettings settings{.address = address,
                                        .rate_hz = rate_hz,
                                        .demand = camera::demand_for(takes_png ? frame_scale(loaded) : "", true),
                                        .real_time = !camera::is_video_file(address)};
  TIDELINE_TRY(const auto reader, camera::Camera::open(settings));
  SceneFrames frames;
  while (!frames.is_full()) {
    control.report({"Sampling frames", frames.files.size(), SceneFrames::kCountMax, ""});
    auto frame =
        reader->wait(std::chrono::steady_clock::now() + settings.timeout + camera::frame_gap_max(settings), control.cancel);
    TIDELINE_CHECK_OK(control.check());
    if (!frame && reader->state().has_ended) break;
    if (!frame) return Error{ErrorCode::kDisconnected, "the camera sends no frames: " + reader->state().trouble};
    frames.add(sampled_file(std::move(*frame)));
  }
  return frames;
}

Result<SceneFrames> read_frames(const std::string& folder, const LoadedModel& loaded) {
  TIDELINE_TRY(const std::vector<std::string> paths, input_files(loaded, folder));
  SceneFrames frames;
  // The images of one folder may be a camera's frames, whose order matters. Other inputs are often sorted by class.
  const std::size_t count = std::min(paths.size(), SceneFrames::kCountMax);
  const bool is_sequence =
      picture_tensor(loaded.chain) && !paths.empty() &&
      std::filesystem::path(paths.front()).parent_path() == std::filesystem::path(paths.back()).parent_path();
  const std::size_t span = is_sequence ? count : paths.size();
  for (std::size_t i = 0; i < count && !frames.is_full(); ++i) {
    const std::string& path = paths[i * span / count];
    if (!picture_tensor(loaded.chain)) {
      TIDELINE_TRY(std::vector<Tensor> inputs, read_input(loaded, path));
      frames.add(std::move(inputs));
      continue;
    }
    TIDELINE_TRY(std::string file, read_file(path, limits::kImageFileBytesMax));
    if (const auto info = image_info(std::as_bytes(std::span(file))); !info) return with_context(info.error(), path);
    frames.add(std::move(file));
  }
  return frames;
}

// How many of them are fitted to.
Result<std::size_t> fitted_count_of(const SceneFrames& frames) {
  if (frames.count() >= SceneFrames::kCountMin) return frames.count() * 3 / 8;
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format(
          "expected at least {} frames, found {}: it takes up to {} a second from a camera or video, or a folder of inputs",
          SceneFrames::kCountMin, frames.count(), SceneFrames::kRateMax)};
}

Result<std::vector<SharedInputs>> requests_in(const TempFolder& folder, const LoadedModel& loaded) {
  TIDELINE_TRY(const std::vector<std::string> paths, input_files(loaded, folder.path()));
  std::vector<SharedInputs> requests;
  for (const std::string& path : paths) {
    TIDELINE_TRY(std::vector<Tensor> inputs, read_input(loaded, path));
    requests.push_back(share_inputs(std::move(inputs)));
  }
  return requests;
}

}  // namespace

Result<SceneFrames> read_scene(const std::string& source, double rate_hz, const LoadedModel& loaded, const Control& control) {
  TIDELINE_TRY(SceneFrames frames,
               is_live_input(source) ? record_frames(source, rate_hz, loaded, control) : read_frames(source, loaded));
  frames.rate_hz = rate_hz;
  return frames;
}

Result<SceneSample> sample_scene(SceneFrames frames) {
  const std::size_t count = frames.files.size();
  TIDELINE_TRY(const std::size_t fitted_count, fitted_count_of(frames));
  TIDELINE_TRY(TempFolder fitted, TempFolder::make("tideline-fitted"));
  TIDELINE_TRY(TempFolder held_out, TempFolder::make("tideline-held-out"));
  TIDELINE_TRY(TempFolder few, TempFolder::make("tideline-held-out"));
  for (std::size_t i = 0; i < count; ++i) {
    const std::string file = std::move(frames.files[i]);
    const std::string name =
        fmt::format("/{:04}.{}", i, image_format(std::as_bytes(std::span(file))) == ImageFormat::kPng ? "png" : "jpg");
    TIDELINE_CHECK_OK(write_file_atomic((i < fitted_count ? fitted : held_out).path() + name, file));
    if (i >= fitted_count && i % ((count - fitted_count) / kFewFrames) == 0)
      TIDELINE_CHECK_OK(write_file_atomic(few.path() + name, file));
  }
  return SceneSample{std::move(fitted), std::move(held_out), std::move(few), frames.rate_hz};
}

Result<RequestSample> sample_requests(SceneFrames frames, const LoadedModel& loaded) {
  TIDELINE_TRY(const std::size_t fitted_count, fitted_count_of(frames));
  std::vector<SharedInputs> all = std::move(frames.tensors);
  for (std::string& file : frames.files) {
    TIDELINE_TRY(std::vector<Tensor> inputs, read_input_bytes(loaded, std::exchange(file, {}), "a sampled frame"));
    all.push_back(share_inputs(std::move(inputs)));
  }
  const auto first_held_out = all.begin() + static_cast<std::ptrdiff_t>(fitted_count);
  return RequestSample{{all.begin(), first_held_out}, {first_held_out, all.end()}};
}

Result<RequestSample> sample_requests(const SceneSample& scene, const LoadedModel& loaded) {
  TIDELINE_TRY(std::vector<SharedInputs> fitted, requests_in(scene.fitted, loaded));
  TIDELINE_TRY(std::vector<SharedInputs> held_out, requests_in(scene.held_out, loaded));
  return RequestSample{std::move(fitted), std::move(held_out)};
}

}  // namespace tideline
