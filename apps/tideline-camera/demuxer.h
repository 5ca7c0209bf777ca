// Opens a camera or a file with FFmpeg, allowing only the protocols and formats that its kind of address needs.
#pragma once

#include <cstdint>
#include <variant>

#include "ffmpeg.h"
#include "session.h"

namespace tideline::camera {

// Of RTSP. TCP loses no packets and passes firewalls; a few cameras only work with UDP.
enum class RtspTransport : std::uint8_t { kTcp, kUdp };

// An RTSP camera that refuses the `first` transport is asked for the other one.
std::variant<Owned<AVFormatContext>, End> open_demuxer(Session& session, RtspTransport first);

}  // namespace tideline::camera
