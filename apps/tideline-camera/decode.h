// Pictures of video that another camera's process has sent as it was (runtime/camera/video_piece.h).
#pragma once

namespace tideline::camera {

// Reads pieces from standard input, each behind its length (u32, little-endian), and answers each with a picture, or why there is
// none (runtime/camera/camera_link.h), until nobody asks any more. The exit code.
int decode_pieces();

}  // namespace tideline::camera
