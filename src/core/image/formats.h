// One decoder per format, behind decode.cpp. Internal to image/.
#pragma once

#include <string>
#include <string_view>

#include "core/base/units.h"
#include "core/image/image.h"
#include "core/platform/memory_claim.h"

namespace tideline::image {

inline std::string_view as_text(std::span<const std::byte> file) {
  return {reinterpret_cast<const char*>(file.data()), file.size()};
}

// Width and height as the header claims them; the caller checks the limits.
Result<ImageInfo> png_info(std::string_view file);
// The content of the chunk eXIf, or empty. No pixels are decoded.
std::string png_exif(std::string_view file);

// A decoder calls it before it allocates, with the most memory that it takes, including the result.
Result<MemoryClaim> claim_for_decoding(const ImageInfo& info, Bytes bytes);

// REQUIRES: `info` is what image_info() returned for `file`.
Result<Image> decode_jpeg(std::string_view file, const ImageInfo& info, PixelOrder order, std::uint32_t reduction_max);
Result<Image> decode_png(std::string_view file, const ImageInfo& info, PixelOrder order);

}  // namespace tideline::image
