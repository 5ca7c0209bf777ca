// FrameReader: the encoded frames of a camera, a video file or a command, newest first. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/base/cancel.h"
#include "core/base/units.h"

namespace tideline::camera {

struct Frame {
  std::string bytes;          // a whole JPEG; where the settings let it, a piece of video instead (runtime/camera/video_piece.h)
  std::int64_t taken_ms = 0;  // when the camera took it, since 1970; when it arrived, if the camera does not say
  SteadyTime arrived = {};    // in this process; unset: when it is taken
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

class FrameReader {
 public:
  virtual ~FrameReader() = default;
  // The newest frame that this reader has not returned yet. Waits for one until the deadline, until `cancel`, or until the last
  // frame of a file has been taken.
  virtual std::optional<Frame> wait(SteadyTime deadline, const CancelToken& cancel) = 0;
  virtual CameraState state() const = 0;
  // Of video: what was taken is lost, and the next piece begins with a key frame.
  virtual void begin_anew() {}
};

}  // namespace tideline::camera
