// UsualPause: how long a source of readings is quiet while it works. A task's rate does not say that of a sensor which reports
// once a minute. A value.
#pragma once

#include <algorithm>
#include <array>
#include <functional>
#include <optional>

#include "core/base/units.h"

namespace tideline {

class UsualPause {
 public:
  void hear(SteadyTime now) {
    // Readings within a second are one batch.
    if (heard_ && now - *heard_ < std::chrono::seconds(1)) return;
    if (heard_) pauses_[count_++ % pauses_.size()] = now - *heard_;
    heard_ = now;
  }

  // Up to twice the second longest of the recent pauses; the longest may have been an outage.
  bool covers(SteadyTime now) const {
    auto sorted = pauses_;
    std::ranges::nth_element(sorted, sorted.begin() + 1, std::greater());
    return heard_ && now - *heard_ <= 2 * sorted[1];
  }

 private:
  // Two rounds of 16 sensors. A fast source forgets its outages in half a minute.
  std::array<Nanos, 32> pauses_ = {};
  std::size_t count_ = 0;
  std::optional<SteadyTime> heard_;
};

}  // namespace tideline
