// Addresses of cameras, devices and video files.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tideline::camera {

// What an address names: "rtsp://host/path" (rtsps), "http://host/path" (https), "/dev/video0" or a link to it in /dev, and a
// file's name with the ending of a video. kNone: something else, such as a folder or a picture.
enum class AddressKind : std::uint8_t { kNone, kRtsp, kHttp, kDevice, kFile };
AddressKind address_kind(std::string_view address);

// An address as it was written, for logs, status and errors: shown_address() of core/base/address_parts.h, or a video file's
// name.
std::string without_credentials(std::string_view address);

}  // namespace tideline::camera
