// Pictures of video that another camera's process has sent as it was (runtime/camera/video_piece.h).
#pragma once

#include <string>

namespace tideline::camera {

// The next request of a CoderProcess on standard input. False at the end of the input, or for one that is too long.
bool read_request(std::string& bytes);

// Reads pieces from standard input, each behind its length (u32, little-endian), and replies to each with a frame or an error
// (runtime/camera/camera_link.h), until the input ends. Returns the exit code.
int decode_pieces();

}  // namespace tideline::camera
