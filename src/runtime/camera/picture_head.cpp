#include "runtime/camera/picture_head.h"

#include <cstddef>

#include "core/image/jpeg_header.h"

namespace tideline::camera {
namespace {

char high(std::size_t number) { return static_cast<char>(number >> 8U & 0xffU); }
char low(std::size_t number) { return static_cast<char>(number & 0xffU); }

}  // namespace

std::string picture_head(std::string_view jpeg) {
  const auto header = read_jpeg_header(jpeg);
  if (!header) return "";
  std::string head = picture_head(header->width, header->height);
  if (header->exif.empty()) return head;
  const std::size_t length = 8 + header->exif.size();
  return head.insert(2, std::string{'\xff', '\xe1', high(length), low(length), 'E', 'x', 'i', 'f', 0, 0}.append(header->exif));
}

std::string picture_head(std::uint32_t width, std::uint32_t height) {
  // Start of image, a frame of three components (ITU-T T.81, B.2.2), and the scan that ends the head.
  const std::string frame{'\xff', '\xc0', 0, 17,   8, high(height), low(height), high(width), low(width), 3, 1, 0x11, 0, 2,
                          0x11,   0,      3, 0x11, 0};
  const std::string scan{'\xff', '\xda', 0, 12, 3, 1, 0, 2, 0, 3, 0, 0, 63, 0};
  return "\xff\xd8" + frame + scan;
}

bool is_picture_head(std::string_view jpeg) {
  const auto header = read_jpeg_header(jpeg);
  return jpeg.empty() || (header && header->bytes == jpeg.size());
}

}  // namespace tideline::camera
