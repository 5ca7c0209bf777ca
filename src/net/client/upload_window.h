// UploadWindow: how many bytes of an upload may be in flight on a route, judged by the time that the node takes to confirm
// them (docs/internals/uploads.md). Pure: it has no clock.
#pragma once

#include <cstddef>

#include "core/base/units.h"

namespace tideline {

class UploadWindow {
 public:
  // With its headers, such a chunk is one packet.
  static constexpr Bytes kChunkBytesMin = 1200;
  static constexpr std::size_t kLanesMax = 3;

  Bytes bytes() const { return static_cast<Bytes>(bytes_); }
  // How many chunks share the window. Each needs a connection, because a node forwards one message at a time on each.
  std::size_t lanes() const;
  Bytes chunk_bytes() const;
  // The least time between the starts of two chunks.
  Millis spacing() const;

  // A chunk of full size was confirmed `took` after its start. `in_flight`: all unconfirmed bytes at that start, with its own.
  void observe(Bytes in_flight, Millis took, SteadyTime now);
  // Whether it is time to measure the round trip again, for which the upload must drain and call resume().
  bool needs_drain(SteadyTime now) const;
  // Call when nothing is in flight.
  void resume(SteadyTime now);

 private:
  Millis round_trip() const;
  Millis queue_target() const;

  double bytes_ = kChunkBytesMin;
  Millis took_{0};
  SteadyTime observed_at_{};
  // The quickest chunks of this period and of the one before.
  Millis least_ = Millis::max();
  Millis least_before_ = Millis::max();
  SteadyTime period_end_{};
};

}  // namespace tideline
