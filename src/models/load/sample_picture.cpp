#include "models/load/sample_picture.h"

#include <vector>

#include "core/image/encode.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/configured.h"

namespace tideline {
namespace {

// As the smaller stream of most IP cameras.
constexpr std::uint32_t kSampleWidth = 640, kSampleHeight = 360;
constexpr int kSampleQuality = 85;

// Shades with some noise, so that it takes about as many bytes as a photo.
Result<std::vector<std::byte>> made_up_sample() {
  std::vector<std::uint8_t> pixels;
  pixels.reserve(std::size_t{3} * kSampleWidth * kSampleHeight);
  std::uint32_t noise = 1;
  for (std::uint32_t y = 0; y < kSampleHeight; ++y)
    for (std::uint32_t x = 0; x < kSampleWidth; ++x)
      for (const std::uint32_t shade :
           {x * 200 / kSampleWidth, y * 200 / kSampleHeight, (x + y) * 200 / (kSampleWidth + kSampleHeight)}) {
        noise = noise * 1'664'525 + 1'013'904'223;
        pixels.push_back(static_cast<std::uint8_t>(shade + (noise >> 28)));
      }
  return encode_jpeg({.width = kSampleWidth, .height = kSampleHeight, .channels = 3, .pixels = pixels.data()}, kSampleQuality);
}

}  // namespace

Result<LoadedModel> load_camera_model(ModelArguments arguments, const Control& control) {
  if (!arguments.input.empty() || arguments.config.empty()) return load_model(arguments, control);
  TIDELINE_TRY(const Configured configured, configure(arguments));
  if (!configured.section || configured.section->follow) return load_model(arguments, control);
  TIDELINE_TRY(const std::vector<std::byte> picture, made_up_sample());
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-sample"));
  arguments.input = folder.path() + "/camera.jpg";
  TIDELINE_CHECK_OK(write_file_atomic(arguments.input, {reinterpret_cast<const char*>(picture.data()), picture.size()}));
  return load_model(arguments, control);
}

}  // namespace tideline
