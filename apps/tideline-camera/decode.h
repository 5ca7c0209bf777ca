// Pictures of video that another camera's process has sent as it was (runtime/camera/video_piece.h).
#pragma once

namespace tideline::camera {

// Reads pieces from standard input, each behind its length (u32, little-endian), and replies to each with a frame or an error
// (runtime/camera/camera_link.h), until the input ends. Returns the exit code.
int decode_pieces();

}  // namespace tideline::camera
