#include <algorithm>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/units.h"
#include "core/image/formats.h"
#include "core/image/image.h"
#include "core/image/jpeg_header.h"

namespace tideline {

ImageFormat image_format(std::span<const std::byte> file) {
  constexpr unsigned char kJpeg[] = {0xff, 0xd8, 0xff};
  constexpr unsigned char kPng[] = {0x89, 'P', 'N', 'G', '\r', '\n', 0x1a, '\n'};
  const auto starts_with = [&](std::span<const unsigned char> magic) {
    return file.size() >= magic.size() &&
           std::equal(magic.begin(), magic.end(), file.begin(),
                      [](unsigned char expected, std::byte found) { return std::byte{expected} == found; });
  };
  if (starts_with(kJpeg)) return ImageFormat::kJpeg;
  if (starts_with(kPng)) return ImageFormat::kPng;
  return ImageFormat::kUnknown;
}

std::string_view to_string(ImageFormat format) {
  switch (format) {
    case ImageFormat::kJpeg: return "JPEG";
    case ImageFormat::kPng: return "PNG";
    case ImageFormat::kUnknown: break;
  }
  return "neither JPEG nor PNG";
}

Result<ImageInfo> image_info(std::span<const std::byte> file) {
  if (file.size() > limits::kImageFileBytesMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the file has {}, above the limit of {}", format_bytes(file.size()),
                                                          format_bytes(limits::kImageFileBytesMax))};
  const std::string_view text = image::as_text(file);
  ImageInfo info{.format = image_format(file)};
  switch (info.format) {
    case ImageFormat::kJpeg: {
      TIDELINE_TRY(const JpegHeader header, read_jpeg_header(text));
      info.width = header.width;
      info.height = header.height;
      break;
    }
    case ImageFormat::kPng: {
      TIDELINE_TRY(info, image::png_info(text));
      break;
    }
    case ImageFormat::kUnknown:
      return Error{ErrorCode::kCorrupt,
                   file.empty() ? "the file is empty" : "the file is neither JPEG nor PNG" + mistaken_for(text)};
  }
  const std::uint64_t pixels = std::uint64_t{info.width} * info.height;
  if (pixels > limits::kImagePixelsMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the image has {}x{} pixels, above the limit of {}", info.width,
                                                          info.height, limits::kImagePixelsMax)};
  return info;
}

Result<MemoryClaim> image::claim_for_decoding(const ImageInfo& info, Bytes bytes) {
  auto claim = claim_memory(bytes);
  if (claim) return claim;
  Error error = std::move(claim).error();
  error.message = fmt::format("decoding the image of {}x{} pixels {}", info.width, info.height, error.message);
  return error;
}

Result<Image> decode_image(std::span<const std::byte> file, PixelOrder order, std::uint32_t reduction_max) {
  TIDELINE_TRY(const ImageInfo info, image_info(file));
  return info.format == ImageFormat::kJpeg ? image::decode_jpeg(image::as_text(file), info, order, reduction_max)
                                           : image::decode_png(image::as_text(file), info, order);
}

}  // namespace tideline
