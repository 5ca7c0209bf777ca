#include "core/image/encode.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <memory>

#include "core/image/jpeg_calls.h"

namespace tideline {

Result<std::vector<std::byte>> encode_jpeg(const ImageView& image, int quality) {
  // Below this quality, quantisation hides the error of the fast transform.
  constexpr int kExactTransformQuality = 96;
  image::JpegCalls calls;
  jpeg_compress_struct encoder{};
  encoder.err = &calls;
  unsigned char* made = nullptr;
  unsigned long size = 0;
  const Status written = calls.run([&] {
    jpeg_create_compress(&encoder);
    jpeg_mem_dest(&encoder, &made, &size);
    encoder.image_width = image.width;
    encoder.image_height = image.height;
    encoder.input_components = static_cast<int>(image.channels);
    encoder.in_color_space = image.channels == 1 ? JCS_GRAYSCALE : JCS_EXT_RGB;
    jpeg_set_defaults(&encoder);
    jpeg_set_quality(&encoder, quality, TRUE);
    encoder.dct_method = quality < kExactTransformQuality ? JDCT_IFAST : JDCT_ISLOW;
    jpeg_start_compress(&encoder, TRUE);
    for (std::size_t y = 0; y < image.height; ++y) {
      auto* row = const_cast<JSAMPROW>(image.pixels + y * image.width * image.channels);
      jpeg_write_scanlines(&encoder, &row, 1);
    }
    jpeg_finish_compress(&encoder);
  });
  // The library reports the buffer that it has grown only in this call.
  if (!written && encoder.dest != nullptr && made != nullptr) encoder.dest->term_destination(&encoder);
  jpeg_destroy_compress(&encoder);
  const std::unique_ptr<unsigned char, void (*)(void*)> owner(made, std::free);
  if (!written) return Error{ErrorCode::kInvalidArgument, "cannot be written as JPEG: " + written.error().message};
  const auto file = std::as_bytes(std::span(made, size));
  return std::vector(file.begin(), file.end());
}

Result<Image> cut_out(const ImageView& image, const std::array<double, 8>& corners) {
  const auto side = [&](std::size_t to) { return std::hypot(corners[to] - corners[0], corners[to + 1] - corners[1]); };
  const double length = side(2);
  const double height = side(6);
  const double longest = std::hypot(image.width, image.height) + 1;
  // A corner that is no number makes a side that is none, and fails the comparisons.
  if (!(length >= 1 && height >= 1 && length <= longest && height <= longest))
    return Error{ErrorCode::kInvalidArgument, "this region of the image is empty"};
  Image part{
      static_cast<std::uint32_t>(std::lround(length)), static_cast<std::uint32_t>(std::lround(height)), image.channels, {}};
  part.pixels = Buffer(std::size_t{part.width} * part.height * part.channels);
  auto* to = reinterpret_cast<std::uint8_t*>(part.pixels.data());
  for (std::uint32_t row = 0; row < part.height; ++row)
    for (std::uint32_t column = 0; column < part.width; ++column) {
      const double along = (column + 0.5) / part.width;
      const double down = (row + 0.5) / part.height;
      const auto place = [&](std::size_t axis, std::uint32_t size) {
        const double at =
            corners[axis] + along * (corners[2 + axis] - corners[axis]) + down * (corners[6 + axis] - corners[axis]);
        return std::clamp(at - 0.5, 0.0, size - 1.0);
      };
      const double x = place(0, image.width);
      const double y = place(1, image.height);
      const auto left = static_cast<std::uint32_t>(x);
      const auto top = static_cast<std::uint32_t>(y);
      const std::uint32_t right = std::min(left + 1, image.width - 1);
      const std::uint32_t bottom = std::min(top + 1, image.height - 1);
      for (std::uint32_t channel = 0; channel < image.channels; ++channel) {
        const auto pixel = [&](std::uint32_t px, std::uint32_t py) {
          return double{image.pixels[(std::size_t{py} * image.width + px) * image.channels + channel] * 1.0};
        };
        const double upper = std::lerp(pixel(left, top), pixel(right, top), x - left);
        const double lower = std::lerp(pixel(left, bottom), pixel(right, bottom), x - left);
        *to++ = static_cast<std::uint8_t>(std::lround(std::lerp(upper, lower, y - top)));
      }
    }
  return part;
}

}  // namespace tideline
