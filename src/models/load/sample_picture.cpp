#include "models/load/sample_picture.h"

#include <algorithm>

#include "core/image/encode.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/configured.h"

namespace tideline {
namespace {

// As the smaller stream of most IP cameras.
constexpr std::uint32_t kSampleWidth = 640, kSampleHeight = 360;
constexpr int kSampleQuality = 85;

// Of the noise in each sample.
constexpr unsigned kPhotoNoiseBits = 4, kNoiseBitsMax = 6;

Result<std::vector<std::byte>> noisy_jpeg(std::uint32_t width, std::uint32_t height, unsigned noise_bits) {
  std::vector<std::uint8_t> pixels(std::size_t{3} * width * height);
  std::uint8_t* next = pixels.data();
  std::uint32_t noise = 1;
  for (std::uint32_t y = 0; y < height; ++y)
    for (std::uint32_t x = 0; x < width; ++x)
      for (const std::uint32_t shade : {x * 200 / width, y * 200 / height, (x + y) * 200 / (width + height)}) {
        noise = noise * 1'664'525 + 1'013'904'223;
        *next++ = static_cast<std::uint8_t>(shade + (std::uint64_t{noise} >> (32 - noise_bits)));
      }
  return encode_jpeg({.width = width, .height = height, .channels = 3, .pixels = pixels.data()}, kSampleQuality);
}

}  // namespace

Result<std::vector<std::byte>> synthetic_jpeg(std::uint32_t width, std::uint32_t height, Bytes bytes) {
  TIDELINE_TRY(std::vector<std::byte> best, noisy_jpeg(width, height, kPhotoNoiseBits));
  if (bytes == 0) return best;
  const auto distance = [&](const std::vector<std::byte>& file) {
    return std::max<Bytes>(file.size(), bytes) - std::min<Bytes>(file.size(), bytes);
  };
  const bool needs_more = best.size() < bytes;
  // Below two bits the quantisation removes the noise.
  for (unsigned bits = kPhotoNoiseBits; needs_more ? ++bits <= kNoiseBitsMax : --bits >= 2;) {
    TIDELINE_TRY(std::vector<std::byte> file, noisy_jpeg(width, height, bits));
    if (distance(file) >= distance(best)) break;
    best = std::move(file);
  }
  return best;
}

Status write_synthetic_image(const std::string& path, std::uint32_t width, std::uint32_t height) {
  TIDELINE_TRY(const std::vector<std::byte> jpeg, synthetic_jpeg(width, height));
  if (!path.ends_with(".png")) return write_file_atomic(path, {reinterpret_cast<const char*>(jpeg.data()), jpeg.size()});
  TIDELINE_TRY(const Image image, decode_image(jpeg, PixelOrder::kRgb));
  TIDELINE_TRY(const std::string png, encode_stored_png(image.view()));
  return write_file_atomic(path, png);
}

Result<LoadedModel> load_camera_model(ModelArguments arguments, const Control& control) {
  if (!arguments.input.empty() || arguments.config.empty()) return load_model(arguments, control);
  TIDELINE_TRY(const Configured configured, configure(arguments));
  if (!configured.section || (configured.section->follow && !configured.section->follow->is_line()))
    return load_model(arguments, control);
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-sample"));
  arguments.input = folder.path() + "/camera.jpg";
  TIDELINE_CHECK_OK(write_synthetic_image(arguments.input, kSampleWidth, kSampleHeight));
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments, control));
  if (loaded.chain.input) loaded.made_up_inputs.push_back(loaded.chain.input->tensor);
  return loaded;
}

}  // namespace tideline
