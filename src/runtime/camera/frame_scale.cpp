#include "runtime/camera/frame_scale.h"

#include <algorithm>
#include <cmath>
#include <span>

#include "core/image/encode.h"
#include "core/image/image.h"
#include "models/input/input_steps.h"

namespace tideline::camera {
namespace {

// No later resize averages the artefacts of a scaled frame away. With a quarter of the pixels it still has fewer bytes.
constexpr int kScaledQuality = 95;
constexpr std::uint64_t kScaledQualityRatio = 4;

}  // namespace

std::string scale_of(const InputSection& section) {
  InputSection scale;
  scale.width = section.width;
  scale.height = section.height;
  scale.follow = section.follow;
  scale.resize = section.resize;
  scale.crop = section.crop;
  scale.filter = section.filter;
  return write_input_section(scale);
}

InputSection::Size scaled_size(const InputSection& section, InputSection::Size frame) {
  const PictureFrame placed = picture_frame(section, frame.width, frame.height);
  const auto side = [](std::uint32_t old, double scale) {
    return static_cast<std::uint32_t>(std::clamp(std::round(old * scale), 1.0, static_cast<double>(old)));
  };
  const auto is_placed_alike = [&](InputSection::Size size) {
    const PictureFrame other = picture_frame(section, size.width, size.height);
    return section.size_for(size.width, size.height) == section.size_for(frame.width, frame.height) &&
           std::abs(other.scale_x * size.width - placed.scale_x * frame.width) <= 0.5 &&
           std::abs(other.scale_y * size.height - placed.scale_y * frame.height) <= 0.5;
  };
  // A size that follows the image may change with the aspect ratio, which the second candidate keeps.
  const double larger = std::max(placed.scale_x, placed.scale_y);
  for (const InputSection::Size size : {InputSection::Size{side(frame.width, placed.scale_x), side(frame.height, placed.scale_y)},
                                        InputSection::Size{side(frame.width, larger), side(frame.height, larger)}})
    if (is_placed_alike(size)) return size;
  return frame;
}

Result<std::string> jpeg_of_scaled(std::string_view png, std::string_view head) {
  TIDELINE_TRY(const ImageInfo whole, image_info(std::as_bytes(std::span(head))));
  TIDELINE_TRY(const Image image, decode_image(std::as_bytes(std::span(png)), PixelOrder::kRgb));
  const bool is_small = kScaledQualityRatio * image.width * image.height <= std::uint64_t{whole.width} * whole.height;
  TIDELINE_TRY(const auto file, encode_jpeg(image.view(), is_small ? kScaledQuality : kFrameQuality));
  return std::string(reinterpret_cast<const char*>(file.data()), file.size());
}

}  // namespace tideline::camera
