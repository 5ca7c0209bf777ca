// Camera: pictures of an IP camera, a V4L2 device or a video file, read by a program of its own (apps/tideline-camera) that may
// die of a hostile stream without harm. It asks a camera that is gone again for ever, with growing pauses, and keeps the newest
// frame only.
//
//   TIDELINE_TRY(const auto camera, Camera::open({.address = "rtsp://192.0.2.30/stream1", .rate_hz = 5}));
//   while (const auto frame = camera->wait(deadline, cancel)) use(frame->bytes);
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/source_health.h"

namespace tideline::camera {

struct Frame {
  std::string bytes;          // a whole JPEG; where the settings let it, a piece of video instead (runtime/camera/video_piece.h)
  std::int64_t taken_ms = 0;  // when the camera took it, since 1970; when it arrived, if the camera does not say
};

struct CameraSettings {
  std::string address;      // rtsp://.., http(s)://.. (MJPEG or snapshots), /dev/videoN, a video file; as written, with ${NAME}
  double rate_hz = 0;       // frames that are wanted per second; 0: all of them, of snapshots one
  bool key_frames = false;  // only those: cheap to decode
  bool video = false;       // frames as the camera sends them, where somebody else can decode them
  // Without a usable frame for this long the camera is away; without any progress it is reconnected.
  std::chrono::milliseconds timeout = kDefaultTimeout;
  bool logs = true;  // one line when an outage begins and one when it ends; off where the caller reports outages itself
};

struct CameraState {
  std::uint64_t frames = 0;     // that came, taken or not
  std::uint64_t bad = 0;        // that were damaged
  bool is_up = false;           // frames come
  bool has_ended = false;       // a file is over; cameras never end
  std::string trouble;          // why no frames come, one sentence without credentials; empty: they do, or nothing is known yet
  std::int64_t away_since = 0;  // with trouble: the time of the last frame, or of the start, in ms since 1970
  bool is_refused = false;      // the last attempt failed with an error, and not by a timeout
};

// The longest time that a healthy camera with these settings takes for a frame.
Nanos frame_gap_max(const CameraSettings& settings);

// Thread-safe. Has one thread and one child process, which end with it.
class Camera {
 public:
  // Returns at once; the first frame comes later, or `state().trouble`. kInvalidArgument: no such kind of address; kNotFound: no
  // such file; kUnsupported: this installation reads no cameras.
  static Result<std::unique_ptr<Camera>> open(CameraSettings settings);
  Camera(const Camera&) = delete;
  Camera& operator=(const Camera&) = delete;
  ~Camera();

  // The newest frame that nobody has taken; never waits.
  std::optional<Frame> take();
  // The same, and waits for one: until the deadline, until cancelled, or until the last frame of a file has been taken.
  std::optional<Frame> wait(SteadyTime deadline, const CancelToken& cancel);
  CameraState state() const;
  // Of video: what was taken is lost, and the next piece begins with a key frame.
  void begin_anew();

 private:
  class Reader;
  explicit Camera(std::unique_ptr<Reader> reader);
  std::unique_ptr<Reader> reader_;
};

}  // namespace tideline::camera
