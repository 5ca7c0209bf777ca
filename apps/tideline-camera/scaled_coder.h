// The encoder and the decoder behind runtime/camera/scaled_video.h.
#pragma once

namespace tideline::camera {

// Replies to each CodingRequest on standard input, until that ends. Returns the exit code.
int code_scaled_video();

}  // namespace tideline::camera
