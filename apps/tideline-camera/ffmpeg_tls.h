// Checks the servers of FFmpeg's TLS connections: of RTSPS, and of video and sound over HTTPS.
//
// FFmpeg has no callback for a peer's certificate, and in the supported versions its RTSP client passes no TLS option on. So this
// program exports gnutls_handshake(), which FFmpeg then calls in place of the library's. A refused handshake fails, and FFmpeg
// sends nothing on that connection.
#pragma once

#include "key_check.h"

namespace tideline::camera {

// False if this FFmpeg has another TLS library, or would not call this program.
bool can_check_ffmpeg_servers();

// `check` judges all handshakes from now on, and must outlive them.
void check_ffmpeg_servers(KeyCheck& check);

}  // namespace tideline::camera
