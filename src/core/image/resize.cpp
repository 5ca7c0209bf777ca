#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/image/resample.h"

namespace tideline {

ResizeWindow resize_window(const ImageView& image, std::uint32_t width, std::uint32_t height, Fit fit) {
  double scale_x = static_cast<double>(image.width) / width;
  double scale_y = static_cast<double>(image.height) / height;
  if (fit == Fit::kCrop) scale_x = scale_y = std::min(scale_x, scale_y);
  return {(image.width - width * scale_x) / 2, (image.height - height * scale_y) / 2, scale_x, scale_y};
}

Result<Image> resize_image(const ImageView& image, std::uint32_t width, std::uint32_t height, Fit fit) {
  const ResizeWindow window = width == 0 || height == 0 ? ResizeWindow() : resize_window(image, width, height, fit);
  return resize_image(image, width, height, window, ResizeFilter::kBilinear);
}

Result<Image> resize_image(const ImageView& image, std::uint32_t width, std::uint32_t height, const ResizeWindow& window,
                           ResizeFilter filter) {
  const auto is_sane = [](std::uint64_t w, std::uint64_t h) { return w > 0 && h > 0 && w <= limits::kImagePixelsMax / h; };
  if (!is_sane(image.width, image.height) || !is_sane(width, height) || (image.channels != 1 && image.channels != 3))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("cannot resize {}x{} pixels of {} channels to {}x{} (at most {} pixels, 1 or 3 channels)",
                             image.width, image.height, image.channels, width, height, limits::kImagePixelsMax)};
  const image::Axis rows = image::make_axis(image.height, height, window.top, window.step_y, filter);
  const std::uint32_t top = rows.spans.front().first;
  const std::uint32_t bottom = rows.spans.back().first + rows.spans.back().count;
  if (!is_sane(width, bottom - top))
    return Error{ErrorCode::kInvalidArgument, fmt::format("cannot resize {}x{} pixels to {}x{}: the sizes differ too much",
                                                          image.width, image.height, width, height)};

  // The width first, and only of the rows that are needed. A pass that would copy its input is skipped.
  ImageView needed{image.width, bottom - top, image.channels, image.pixels + std::size_t{top} * image.width * image.channels};
  const std::size_t row_bytes = std::size_t{width} * image.channels;
  Buffer narrow;
  if (width != image.width || window.step_x != 1) {
    narrow = Buffer(row_bytes * needed.height);
    auto* const pixels = reinterpret_cast<std::uint8_t*>(narrow.data());
    image::resample_horizontally(needed, image::make_axis(image.width, width, window.left, window.step_x, filter), pixels);
    needed.width = width;
    needed.pixels = pixels;
  }
  Image made{width, height, image.channels, Buffer(row_bytes * height)};
  if (height != image.height || window.step_y != 1)
    image::resample_vertically(needed, rows, reinterpret_cast<std::uint8_t*>(made.pixels.data()));
  else
    std::memcpy(made.pixels.data(), needed.pixels, made.pixels.size());
  return made;
}

}  // namespace tideline
