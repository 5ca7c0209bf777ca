// Where the frames of a task come from: `frames:` of a task in fleet.yaml, and what `run --input` names beside files. A value.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/base/yaml.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/source_health.h"

namespace tideline::fleet {

struct FrameOrigin {
  enum class Kind : std::uint8_t {
    kModel,     // as the model says: its `input` in turn, or standard input
    kAddress,   // an IP camera, a device or a video file, which the process that runs the fleet reads
    kCamera,    // a camera, microphone or sensor that the source's node knows by this name
    kCommand,   // what a command on this machine writes on its standard output
    kListen,    // pictures that others bring by HTTP to this host:port
    kCrops,     // the boxes of the task with this name; made by its `then`, and never written
    kReadings,  // sensor readings, which this process cuts into windows
  };
  Kind kind = Kind::kModel;
  // As it is written, with ${NAME} where the environment has a part of it: core/platform/environment.h fills that in when the
  // camera is opened. May hold a password: camera::without_credentials() is for people.
  std::string text;
  // Of kCamera: its pictures may go to another node as its own video, which is of so many bytes per second; or only its key
  // frames do, of about so many bytes each. 0: not so.
  double video_bytes_per_s = 0;
  Bytes key_frame_bytes = 0;
  // Of kAddress and kCommand: without a usable frame for this long the task is away.
  std::chrono::milliseconds timeout = camera::kDefaultTimeout;
  std::string hwaccel = {};             // of kAddress (core/endpoints/hwaccel.h); empty: software decoding
  series::ReadingSource readings = {};  // of kReadings
  bool every_frame = false;         // the task says `drop: none`: a video file is then read in full, and not played in real time
  bool is_cropped_on_node = false;  // of kCrops: a node hosts the first task, and so this one too
  bool has_node_readings = false;   // of kCamera: the model takes readings
  bool is_on_node() const { return kind == Kind::kCamera || is_cropped_on_node; }
  bool has_readings() const { return kind == Kind::kReadings || has_node_readings; }
  // Others bring its frames when they have some, and wait for the results.
  bool is_submitted() const { return kind == Kind::kListen || kind == Kind::kCrops; }
  // It has an HTTP server at `text`.
  bool listens() const {
    return kind == Kind::kListen || (kind == Kind::kReadings && readings.kind == series::ReadingSource::Kind::kListen);
  }
  bool operator==(const FrameOrigin&) const = default;
};

// rtsp://.., http://.., /dev/video0, clip.mp4, {camera: door, video: 2Mbit/s}, {command: ..}, {listen: "127.0.0.1:5000"},
// {address: rtsp://.., timeout: 30s, hwaccel: vaapi}; or readings, as read_reading_source() takes them.
Result<FrameOrigin> read_frame_origin(const YamlNode& node);
// An address with a scheme, or a device, or one that the environment has; otherwise it may be a file.
bool is_camera_address(std::string_view text);

}  // namespace tideline::fleet
