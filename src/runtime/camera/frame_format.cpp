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

FrameFormat with_frame(const FrameFormat& before, std::string_view frame, const ScaledFrame* scaled) {
  FrameFormat format{.is_scaled = scaled != nullptr};
  if (const auto piece = parse_video_piece(frame)) {
    format.width = piece->width;
    format.height = piece->height;
  } else if (const auto info = image_info(std::as_bytes(std::span(frame)))) {
    format.width = info->width;
    format.height = info->height;
    format.jpeg_bytes = std::min<Bytes>(scaled != nullptr ? scaled->jpeg_bytes : frame.size(), limits::kImageFileBytesMax);
  }
  const std::uint64_t pixels = std::uint64_t{format.width} * format.height;
  if (pixels == 0 || pixels > limits::kImagePixelsMax || std::max(format.width, format.height) > limits::kImageSideMax)
    return before;
  if (format.jpeg_bytes > 0 && before.jpeg_bytes > 0 && format.is_scaled == before.is_scaled && format.width == before.width &&
      format.height == before.height)
    format.jpeg_bytes = ((kMeanFrames - 1) * before.jpeg_bytes + format.jpeg_bytes) / kMeanFrames;
  return format;
}

const ScaledFrame* largest_of(const std::vector<ScaledFrame>& scaled) {
  return scaled.empty() ? nullptr : &*std::ranges::max_element(scaled, {}, &ScaledFrame::jpeg_bytes);
}

}  // namespace tideline::camera
