#include "models/autoconfig/aspect_ratio.h"

#include <algorithm>
#include <cmath>

#include "core/base/limits.h"
#include "core/image/image.h"
#include "core/platform/files.h"

namespace tideline {

Result<double> aspect_ratio_of(const std::string& image_file) {
  TIDELINE_TRY(const std::string file, read_file(image_file, limits::kImageFileBytesMax));
  const auto bytes = std::as_bytes(std::span(file));
  const auto info = image_info(bytes);
  if (!info) return with_context(info.error(), image_file);
  return exif_orientation(bytes) >= 5 ? 1.0 * info->height / info->width : 1.0 * info->width / info->height;
}

std::vector<std::array<std::uint32_t, 2>> sizes_with_aspect_ratio(std::array<std::uint32_t, 2> usual, double aspect_ratio) {
  const std::uint32_t longer = std::max(usual[0], usual[1]);
  const double exact = std::max(1.0, std::round(longer / std::max(aspect_ratio, 1 / aspect_ratio)));
  std::vector<std::array<std::uint32_t, 2>> sizes;
  for (const std::uint32_t stride : {32U, 64U}) {
    const std::uint32_t shorter = std::min(longer, stride * static_cast<std::uint32_t>(std::ceil(exact / stride)));
    const std::array size = aspect_ratio >= 1 ? std::array{longer, shorter} : std::array{shorter, longer};
    if (sizes.empty() || sizes.back() != size) sizes.push_back(size);
  }
  return sizes;
}

}  // namespace tideline
