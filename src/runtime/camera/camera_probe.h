// What a plan has to know of a camera: the size of its frames, what a request carries, and what reading it costs.
//
//   TIDELINE_TRY(const CameraProbe probe, probe_camera({.address = address, .rate_hz = 5, .demand = {{scale}, false}}, 1s,
//   control));
#pragma once

#include <cstdint>
#include <string>

#include "core/base/control.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "runtime/camera/camera.h"

namespace tideline::camera {

struct CameraProbe {
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  // The first frame as the JPEG that crosses a link: at the demand's first scale if the camera sends video, else at full size.
  std::string sample = {};
  double cores = 0;  // as CameraState::cores; 0: no second frame came in time
};

// Opens the camera, waits for its first frame, and reads on for `measure`, which may be 0. kDisconnected, with the camera's
// error, if no frame comes; kCancelled; errors of Camera::open().
Result<CameraProbe> probe_camera(const CameraSettings& settings, Nanos measure, const Control& control);

}  // namespace tideline::camera
