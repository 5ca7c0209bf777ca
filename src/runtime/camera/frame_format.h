// The format of a camera's frames, as plans count it. Pure.
#pragma once

#include <string_view>

#include "core/endpoints/camera_load.h"
#include "runtime/camera/frame_reader.h"

namespace tideline::camera {

// `before` with one more frame: a JPEG, a PNG, the head of a scaled frame, or a piece of video. Anything else changes nothing.
// `scaled`: what requests carry instead of `frame`; null: they carry the frame.
FrameFormat with_frame(const FrameFormat& before, std::string_view frame, const ScaledFrame* scaled);
// The one that plans count for a reader whose scale is not known yet; null if there is none.
const ScaledFrame* largest_of(const std::vector<ScaledFrame>& scaled);

}  // namespace tideline::camera
