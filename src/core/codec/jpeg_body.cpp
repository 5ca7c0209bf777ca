#include "core/codec/jpeg_body.h"

#include <cstring>

#include <fmt/format.h>

#include "core/image/encode.h"
#include "core/image/image.h"

namespace tideline {
namespace {

// One image of the tensor, without its pixels.
ImageView image_of(std::span<const std::int64_t> shape) {
  const auto sides = shape.last(3);
  return {static_cast<std::uint32_t>(sides[1]), static_cast<std::uint32_t>(sides[0]), static_cast<std::uint32_t>(sides[2])};
}

std::size_t bytes_of(const ImageView& image) { return std::size_t{image.width} * image.height * image.channels; }

Error bad_jpeg(const std::string& what) { return Error{ErrorCode::kCorrupt, "a JPEG-encoded tensor " + what}; }

}  // namespace

bool holds_images(DType dtype, std::span<const std::int64_t> shape) {
  if (dtype != DType::kUint8 || (shape.size() != 3 && shape.size() != 4)) return false;
  const std::int64_t count = shape.size() == 4 ? shape[0] : 1;
  const auto sides = shape.last(3);
  const auto is_side = [](std::int64_t side) { return side >= 1 && side <= limits::kImageSideMax; };
  return count >= 1 && count <= limits::kInputBatchMax && is_side(sides[0]) && is_side(sides[1]) &&
         (sides[2] == 1 || sides[2] == 3) && static_cast<std::uint64_t>(count * sides[0] * sides[1]) <= limits::kImagePixelsMax;
}

Result<std::size_t> write_jpeg_body(const TensorView& tensor, int quality, std::span<std::byte> body) {
  ImageView image = image_of(tensor.spec->shape);
  std::size_t written = 0;
  for (std::size_t at = 0; at < tensor.bytes.size(); at += bytes_of(image)) {
    image.pixels = reinterpret_cast<const std::uint8_t*>(tensor.bytes.data() + at);
    TIDELINE_TRY(const std::vector<std::byte> file, encode_jpeg(image, quality));
    const auto size = static_cast<std::uint32_t>(file.size());
    if (file.size() > limits::kImageFileBytesMax || written + sizeof size + size >= tensor.bytes.size()) return std::size_t{0};
    std::memcpy(body.data() + written, &size, sizeof size);
    std::memcpy(body.data() + written + sizeof size, file.data(), size);
    written += sizeof size + size;
  }
  return written;
}

Status read_jpeg_body(const EncodedHead& head, std::span<const std::byte> body, std::span<std::byte> into) {
  const ImageView expected = image_of(head.shape);
  for (std::size_t at = 0; at < into.size(); at += bytes_of(expected)) {
    std::uint32_t size = 0;
    if (body.size() < sizeof size) return bad_jpeg("has fewer images than its shape");
    std::memcpy(&size, body.data(), sizeof size);
    if (size > body.size() - sizeof size) return bad_jpeg("is truncated");
    const std::span<const std::byte> file = body.subspan(sizeof size, size);
    body = body.subspan(sizeof size + size);
    if (image_format(file) != ImageFormat::kJpeg) return bad_jpeg("holds a file that is not a JPEG");
    const auto info = image_info(file);
    if (!info) return bad_jpeg("cannot be read: " + info.error().message);
    if (info->width != expected.width || info->height != expected.height)
      return bad_jpeg(
          fmt::format("holds {}x{} pixels, but its shape has {}x{}", info->width, info->height, expected.width, expected.height));
    const auto image = decode_image(file, expected.channels == 1 ? PixelOrder::kGrey : PixelOrder::kRgb);
    if (!image) return bad_jpeg("cannot be read: " + image.error().message);
    std::memcpy(into.data() + at, image->pixels.data(), bytes_of(expected));
  }
  return body.empty() ? Status() : Status(bad_jpeg("has bytes after its last image"));
}

}  // namespace tideline
