// Silence: whether a peer that says nothing is to be given up.
//
// A process that stands still leaves its host answering for it: what is sent there arrives, and no word comes back. When not even
// that arrives, the way is broken or full of somebody's tensors, and nobody can tell which: a camera that sends to its gateway
// over 1 Mbit/s has no room for a heartbeat to anybody else for seconds. That has longer.
//
// A watcher that gets no processor time learns nothing: the answer may have come, and on the same busy or suspended host the peer
// had no time either. A look that comes far too late therefore begins anew, a few times.
#pragma once

#include <chrono>
#include <cstdint>
#include <utility>

#include "net/transport/transport.h"

namespace tideline {

class Silence {
 public:
  // As long as 600 kB take on 1 Mbit/s.
  static constexpr std::chrono::milliseconds kFullWayMax{5000};
  // Of a host that never gives its watcher time in time.
  static constexpr int kLateLooksMax = 8;

  // Begins when something has been sent on `connection`, which outlives this, and an answer is due. `periods` of `period` without
  // one are enough when everything has arrived. `moved` is any number that changes when the peer's other connections carry
  // something.
  Silence(const Connection& connection, std::chrono::milliseconds period, int periods, std::uint64_t moved,
          SteadyTime now = std::chrono::steady_clock::now())
      : connection_(connection), period_(period), periods_(periods), moved_(moved), since_(now), looked_(now) {}

  // Another period has passed.
  bool is_over(std::uint64_t moved, SteadyTime now = std::chrono::steady_clock::now()) {
    const bool is_late = now - std::exchange(looked_, now) >= 2 * period_ && ++late_looks_ <= kLateLooksMax;
    if (std::exchange(moved_, moved) != moved || is_late) {
      missed_ = 0;
      since_ = now;
      return false;
    }
    // Counted from when it has arrived: the answer may be on its way.
    missed_ = connection_.arrived_bytes() >= connection_.counters().sent_bytes ? missed_ + 1 : 0;
    return missed_ >= periods_ || has_lasted(kFullWayMax);
  }

  // Whether, at the last look, there had been no sign of life for so long.
  bool has_lasted(Nanos time) const { return looked_ - since_ >= time; }

 private:
  const Connection& connection_;
  const std::chrono::milliseconds period_;
  const int periods_;
  std::uint64_t moved_;
  int missed_ = 0;
  int late_looks_ = 0;
  SteadyTime since_;
  SteadyTime looked_;
};

}  // namespace tideline
