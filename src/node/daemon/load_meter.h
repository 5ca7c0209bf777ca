// LoadMeter: how much of the last seconds something was busy. An average that forgets: what was t seconds ago counts for
// exp(-t / 10). Not thread-safe.
#pragma once

#include <cmath>

#include "core/base/units.h"

namespace tideline {

class LoadMeter {
 public:
  // From now on busy, or not.
  void set(SteadyTime now, bool busy) {
    share_ = at(now);
    since_ = now;
    busy_ = busy;
  }
  // 0 to 1. `now` never goes back.
  double at(SteadyTime now) const {
    constexpr double kForgetsIn = 10;  // seconds
    const double to = busy_ ? 1 : 0;
    return to + (share_ - to) * std::exp(-std::chrono::duration<double>(now - since_).count() / kForgetsIn);
  }

 private:
  double share_ = 0;
  bool busy_ = false;
  SteadyTime since_{};
};

}  // namespace tideline
