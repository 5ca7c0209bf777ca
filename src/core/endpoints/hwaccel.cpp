#include "core/endpoints/hwaccel.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::camera {
namespace {

// Those that FFmpeg's ordinary decoders use on Linux.
constexpr std::array<std::string_view, 5> kHwaccelKinds{"vaapi", "cuda", "drm", "vdpau", "vulkan"};
// Longer than the paths under /dev/dri/by-path.
constexpr std::size_t kHwaccelBytesMax = 128;

}  // namespace

Result<std::string> parse_hwaccel(std::string_view text) {
  const std::string_view kind = text.substr(0, text.find(':'));
  const auto is_visible = [](char each) { return each > ' ' && each <= '~'; };
  if (std::ranges::find(kHwaccelKinds, kind) != kHwaccelKinds.end() && text.size() <= kHwaccelBytesMax && !text.ends_with(':') &&
      std::ranges::all_of(text, is_visible))
    return std::string(text);
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("expected one of {}, optionally with a device as in vaapi:/dev/dri/renderD128; found '{}'",
                           fmt::join(kHwaccelKinds, ", "), printable(text))};
}

Result<std::string> read_hwaccel(const YamlNode& node) {
  if (!node.present()) return std::string();
  TIDELINE_TRY(const std::string text, node.text());
  auto hwaccel = parse_hwaccel(text);
  if (!hwaccel) return node.error(hwaccel.error().message);
  return hwaccel;
}

}  // namespace tideline::camera
