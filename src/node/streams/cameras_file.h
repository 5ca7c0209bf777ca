// The sources of a node, as its operator names them (docs/guides/cameras.md). Callers say the names only.
//
//   door: rtsp://viewer:${DOOR_PASSWORD}@192.0.2.30/stream1
//   yard: {address: "http://192.0.2.31/video.mjpg", key_frames: true}
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/endpoints/reading_source.h"
#include "runtime/camera/camera.h"

namespace tideline::streams {

struct NodeSource {
  // Of a camera, a microphone or a recording; see camera::CameraSettings.
  std::string address = {};
  bool key_frames = false;
  std::chrono::milliseconds timeout = camera::kDefaultTimeout;
  std::string hwaccel = {};
  std::optional<series::ReadingSource> readings = {};  // of a sensor

  camera::CameraSettings settings(double rate_hz) const;
};
// By name. Their rates are what streams ask for.
using NamedCameras = std::map<std::string, NodeSource, std::less<>>;

enum class Content : std::uint8_t { kImages, kSound, kReadings };
// kInvalidArgument if no source has that name, or it has other content.
Result<NodeSource> find_source(const NamedCameras& sources, const std::string& name, Content wanted);

// `name` is what errors call the text. No error repeats an address with its password.
Result<NamedCameras> parse_cameras(std::string_view yaml, const std::string& name);
// Video files are relative to the file. Addresses stay as written; a variable that the environment lacks is an error.
Result<NamedCameras> load_cameras(const std::string& path);

}  // namespace tideline::streams
