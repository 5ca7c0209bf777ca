// The beginning of a JPEG that says how large it is and how the camera was held: some tens of bytes, of which answers need no
// more.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tideline::camera {

// Without tables and pixels; image_info() and exif_orientation() read it as they read the whole. Empty for what is no JPEG.
std::string picture_head(std::string_view jpeg);
// The same of a picture of that size, which nobody has turned; no side is above 65535.
std::string picture_head(std::uint32_t width, std::uint32_t height);
// Whether `jpeg` is only such a head.
bool is_picture_head(std::string_view jpeg);

}  // namespace tideline::camera
