#include "runtime/camera/frame_format.h"

#include <algorithm>
#include <span>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

// A frame has a weight of one in so many in the mean of the bytes.
constexpr Bytes kMeanFrames = 16;

}  // namespace

FrameFormat with_frame(const FrameFormat& before, std::string_view frame, bool is_scaled) {
  FrameFormat format{.is_scaled = is_scaled};
  if (const auto piece = parse_video_piece(frame)) {
    format.width = piece->width;
    format.height = piece->height;
  } else if (const auto info = image_info(std::as_bytes(std::span(frame)))) {
    format.width = info->width;
    format.height = info->height;
    if (!is_scaled) format.jpeg_bytes = std::min<Bytes>(frame.size(), limits::kImageFileBytesMax);
  }
  const std::uint64_t pixels = std::uint64_t{format.width} * format.height;
  if (pixels == 0 || pixels > limits::kImagePixelsMax || std::max(format.width, format.height) > limits::kImageSideMax)
    return before;
  if (format.jpeg_bytes > 0 && before.jpeg_bytes > 0 && format.width == before.width && format.height == before.height)
    format.jpeg_bytes = ((kMeanFrames - 1) * before.jpeg_bytes + format.jpeg_bytes) / kMeanFrames;
  return format;
}

}  // namespace tideline::camera
