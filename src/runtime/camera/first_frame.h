// One frame of a camera, to load and plan a model with.
#pragma once

#include "core/base/control.h"
#include "core/base/result.h"
#include "runtime/camera/camera.h"

namespace tideline::camera {

// Opens the camera, waits for a frame and closes it. kDisconnected, with the camera's error, if none comes within four timeouts;
// kCancelled; errors of Camera::open().
Result<Frame> first_frame(const CameraSettings& settings, const Control& control);
// The same, but of a video file a frame of typical size among those of its first seconds.
Result<Frame> typical_frame(CameraSettings settings, const Control& control);
// As first_frame(), for a source's sound, which is not kept.
Status await_sound(CameraSettings settings, const Control& control);

}  // namespace tideline::camera
