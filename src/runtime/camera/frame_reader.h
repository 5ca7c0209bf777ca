// FrameReader: the encoded frames of a camera, a video file or a command, newest first. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/units.h"
#include "core/endpoints/camera_load.h"

namespace tideline::camera {

struct FrameVideo;  // frame_video.h

// What is made of each frame of a video. A camera that sends JPEGs is not decoded: its frames are always whole and never scaled.
struct FrameDemand {
  std::vector<std::string> scales = {};  // runtime/camera/frame_scale.h
  bool whole = true;                     // a full-size JPEG; also made if a scale cannot be
  bool operator==(const FrameDemand&) const = default;
};

// Of one model. `scale`: empty if it needs full-size frames.
inline FrameDemand demand_for(const std::string& scale, bool wants_whole) {
  return scale.empty() ? FrameDemand{} : FrameDemand{.scales = {scale}, .whole = wants_whole};
}

struct ScaledFrame {
  std::string scale;
  std::shared_ptr<const std::string> png;
  Bytes jpeg_bytes = 0;  // of a recent frame of this scale, as it would cross a link
};

struct Frame {
  std::string bytes;          // a whole JPEG; where the settings let it, a piece of video instead (runtime/camera/video_piece.h)
  std::int64_t taken_ms = 0;  // when the camera took it, since 1970; when it arrived, if the camera does not say
  SteadyTime arrived = {};    // in this process; unset: when it is taken
  std::vector<ScaledFrame> scaled = {};
  bool is_whole = true;                               // false: `bytes` is only the head of a JPEG (runtime/camera/picture_head.h)
  std::shared_ptr<const FrameVideo> video = nullptr;  // with CameraSettings::keeps_video, if it can be decoded elsewhere
};

struct CameraState {
  std::uint64_t frames = 0;     // that came, taken or not
  std::uint64_t bad = 0;        // that were damaged
  CameraLoad load = {};         // for plans
  bool is_up = false;           // frames come
  bool has_ended = false;       // a file is over; cameras never end
  std::string trouble;          // why no frames come, one sentence without credentials; empty: they do, or nothing is known yet
  std::int64_t away_since = 0;  // with trouble: the time of the last frame, or of the start, in ms since 1970
  bool is_refused = false;      // the last attempt failed with an error, and not by a timeout
  std::uint64_t skipped = 0;    // frames that were due and are not in `frames`, because the reader had fallen behind
};

class FrameReader {
 public:
  virtual ~FrameReader() = default;
  // The newest frame that this reader has not returned yet. Waits for one until the deadline, until `cancel`, or until the last
  // frame of a file has been taken.
  virtual std::optional<Frame> wait(SteadyTime deadline, const CancelToken& cancel) = 0;
  virtual CameraState state() const = 0;
  // Whether the source waits until each frame is taken, instead of replacing it.
  virtual bool is_lossless() const { return false; }
  // Of video: what was taken is lost, and the next piece begins with a key frame.
  virtual void begin_anew() {}
  // Replaces the demand. Frames that are under way may still follow the previous one.
  virtual void want(const FrameDemand& /*demand*/) {}
};

}  // namespace tideline::camera
