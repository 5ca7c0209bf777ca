// Which frames of a stream go on: judged by their times and bytes alone. None is thread-safe.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>

#include "core/base/units.h"

namespace tideline::camera {

// Frames at a wanted rate. Times are the stream's own, in seconds, and may jump.
class Pace {
 public:
  // 0: every frame.
  explicit Pace(double rate_hz) : interval_(rate_hz > 0 ? 1 / rate_hz : 0) {}
  double interval() const { return interval_; }
  // Whether a frame of that time is one too many.
  bool is_early(double seconds) const;
  // Whether it is wanted; the next one is then due an interval after this one was.
  bool wants(double seconds);
  // The next frame is wanted, whatever its time.
  void reset() { due_.reset(); }

 private:
  const double interval_;
  std::optional<double> due_;
};

// Whether frames wait for us, because this machine does not keep up with the stream: they come without a pause, and ever later.
// What is constant in the delay is unknown and does not matter.
class Backlog {
 public:
  // `seconds`: the frame's time in the stream; `now`: when it came; `has_waited`: we did for it, so there is no backlog.
  bool is_behind(double seconds, SteadyTime now, bool has_waited);

 private:
  static constexpr double kMost = 1, kJump = 10;  // seconds
  std::optional<double> least_;                   // delay, with an unknown constant
};

// Detects a stream that may hang: sensor noise makes every real picture unique, while a hung encoder repeats one picture or the
// last few. A dark scene looks the same, so this is a reason to reconnect, not an outage.
class Stillness {
 public:
  explicit Stillness(std::chrono::milliseconds timeout) : timeout_(timeout), limit_(timeout) {}
  // A connection begins. If it repeats the pictures of the last one, it may do so for twice as long.
  void start(SteadyTime now);
  // False when no picture was new for too long. A picture last seen more than a timeout ago is new, as in a looped recording.
  bool is_alive(std::string_view picture, SteadyTime now);

 private:
  struct Seen {
    std::size_t hash = 0;
    SteadyTime when;
  };
  static constexpr std::chrono::minutes kLimitMax{10};
  static constexpr int kPicturesMin = 5;
  static constexpr std::size_t kSeenMax = 256;
  const std::chrono::milliseconds timeout_;
  std::chrono::milliseconds limit_;
  std::deque<Seen> seen_;  // oldest first
  int same_ = 0;           // pictures since the last new one
  SteadyTime last_new_{};
};

// Capture times of frames, in ms since 1970. The camera's clock is used for a frame only while it is within 2 seconds of ours.
// Times never go back, unless our own clock does.
class CaptureClock {
 public:
  // A sender report: the camera's clock showed `camera_ms` at this time of the stream.
  void report(double seconds, std::int64_t camera_ms);
  // Of the frame at this time of the stream, which arrived at `now_ms`.
  std::int64_t taken_ms(double seconds, std::int64_t now_ms);

 private:
  std::optional<double> origin_ms_;  // the camera's clock at the stream's time 0
  std::int64_t last_ms_ = 0;
};

}  // namespace tideline::camera
