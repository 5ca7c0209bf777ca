// The cameras of a node, as its operator names them (docs/formats/cameras.md). Callers say the names only.
//
//   door: rtsp://viewer:${DOOR_PASSWORD}@192.0.2.30/stream1
//   yard: {address: "http://192.0.2.31/video.mjpg", key_frames: true}
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "runtime/camera/camera.h"

namespace tideline::streams {

// By name. Their rates are what streams ask for.
using NamedCameras = std::map<std::string, camera::CameraSettings, std::less<>>;

// `name` is what errors call the text. No error repeats an address with its password.
Result<NamedCameras> parse_cameras(std::string_view yaml, const std::string& name);
// Video files are relative to the file. Addresses stay as written; a variable that the environment lacks is an error.
Result<NamedCameras> load_cameras(const std::string& path);

}  // namespace tideline::streams
