// SourceHealth: whether a source of frames (a camera, a command, standard input) is away. A source is healthy while it delivers
// usable frames; an open connection or other bytes do not count. Durations use the monotonic clock. Not thread-safe.
//
//   SourceHealth health(frame_gap_max(timeout, rate_hz), "the camera sends nothing", now);
//   if (frame) health.delivered(now); else health.rejected(frame.error().message);
//   if (const auto outage = health.outage(now)) show(outage->why);
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "core/base/units.h"

namespace tideline::camera {

inline constexpr std::chrono::milliseconds kDefaultTimeout = std::chrono::seconds(10);

// The longest time that a healthy source may take for a frame: its timeout plus two periods. `rate_hz` 0: no particular rate.
Nanos frame_gap_max(std::chrono::milliseconds timeout, double rate_hz);

struct Outage {
  std::string why;
  std::int64_t since_ms = 0;  // of the last usable frame, or of the start if there was none; ms since 1970
};

class SourceHealth {
 public:
  // `silence`: the reason of an outage for which no other is known.
  SourceHealth(Nanos gap_max, std::string silence, SteadyTime now);

  void set_gap_max(Nanos gap_max) { gap_max_ = gap_max; }
  // A usable frame. Ends an outage.
  void delivered(SteadyTime now);
  // Input that is no usable frame. It becomes the reason if an outage follows.
  void rejected(std::string why);
  // The source has failed. It is away from now on, without waiting for the gap.
  void failed(std::string why);

  std::optional<Outage> outage(SteadyTime now) const;

 private:
  Nanos gap_max_;
  std::string silence_;
  SteadyTime last_;       // usable frame
  std::int64_t last_ms_;  // the same by the wall clock, for display only
  std::string why_;       // the latest reason since then
  bool has_failed_ = false;
};

}  // namespace tideline::camera
