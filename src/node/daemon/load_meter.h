// LoadMeter: how much of the last seconds something was busy. An average that forgets: what was t seconds ago counts for
// exp(-t / memory). Not thread-safe.
#pragma once

#include <algorithm>
#include <cmath>

#include "core/base/units.h"

namespace tideline {

class LoadMeter {
 public:
  // From now on this fraction of it is busy. Threads read the clock before they get here, so `now` may be a little old.
  void set(SteadyTime now, double busy) {
    now = std::max(now, since_);
    share_ = at(now);
    since_ = now;
    busy_ = busy;
  }
  // 0 to 1. `now` never goes back.
  double at(SteadyTime now) const { return busy_ + (share_ - busy_) * std::exp((since_ - now) / memory_); }
  void set_memory(Millis memory) { memory_ = memory; }

 private:
  Millis memory_{10'000};
  double share_ = 0;
  double busy_ = 0;
  SteadyTime since_{};
};

}  // namespace tideline
