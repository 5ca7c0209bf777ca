#include "runtime/camera/picture_head.h"

#include <cstddef>

namespace tideline::camera {

std::string picture_head(std::string_view jpeg) {
  const auto at = [&](std::size_t i) { return static_cast<unsigned char>(jpeg[i]); };
  if (!jpeg.starts_with("\xff\xd8")) return "";
  std::string head(jpeg.substr(0, 2));
  for (std::size_t i = 2; i + 4 <= jpeg.size() && at(i) == 0xff;) {
    const unsigned marker = at(i + 1);
    const bool is_alone = marker == 0x01 || (marker >= 0xd0 && marker <= 0xd9);
    if (marker == 0xff || is_alone) {
      i += is_alone ? 2 : 1;
      continue;
    }
    const std::size_t length = 2 + (std::size_t{at(i + 2)} << 8U | at(i + 3));
    const std::string_view segment = jpeg.substr(i, length);
    if (segment.size() < length || length < 4) return "";
    constexpr unsigned kScan = 0xda, kExif = 0xe1;
    const bool has_size = marker >= 0xc0 && marker <= 0xcf && marker != 0xc4 && marker != 0xc8 && marker != 0xcc;
    if (has_size || marker == kScan || (marker == kExif && segment.substr(4).starts_with("Exif"))) head += segment;
    if (marker == kScan) return head;
    i += length;
  }
  return "";
}

std::string picture_head(std::uint32_t width, std::uint32_t height) {
  const auto high = [](std::uint32_t side) { return static_cast<char>(side >> 8U & 0xffU); };
  const auto low = [](std::uint32_t side) { return static_cast<char>(side & 0xffU); };
  // Start of image, a frame of three components (ITU-T T.81, B.2.2), and the scan that ends the head.
  const std::string frame{'\xff', '\xc0', 0, 17,   8, high(height), low(height), high(width), low(width), 3, 1, 0x11, 0, 2,
                          0x11,   0,      3, 0x11, 0};
  const std::string scan{'\xff', '\xda', 0, 12, 3, 1, 0, 2, 0, 3, 0, 0, 63, 0};
  return "\xff\xd8" + frame + scan;
}

bool is_picture_head(std::string_view jpeg) { return picture_head(jpeg).size() == jpeg.size(); }

}  // namespace tideline::camera
