// The format of a camera's frames, as plans count it. Pure.
#pragma once

#include <string_view>

#include "core/endpoints/camera_load.h"

namespace tideline::camera {

// `before` with one more frame: a JPEG, a PNG, the head of a scaled frame, or a piece of video. Anything else changes nothing.
FrameFormat with_frame(const FrameFormat& before, std::string_view frame, bool is_scaled);

}  // namespace tideline::camera
