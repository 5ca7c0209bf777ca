#include "node/queue/run_times.h"

#include <algorithm>
#include <bit>

namespace tideline::queue {

void RecentTimes::add(Nanos time) {
  const MutexLock lock(mutex_);
  std::shift_right(latest_.begin(), latest_.end(), 1);
  latest_.front() = time;
}

TimeEstimate RecentTimes::estimate() const {
  const MutexLock lock(mutex_);
  const Nanos median = std::clamp(latest_[0], std::min(latest_[1], latest_[2]), std::max(latest_[1], latest_[2]));
  Nanos longest{0}, second_longest{0};
  for (const Nanos time : latest_) {
    second_longest = std::clamp(time, second_longest, longest);
    longest = std::max(longest, time);
  }
  return {.typical = median, .spread = second_longest - median};
}

RecentTimes& RunTimes::of(Bytes input_bytes) {
  return by_size_[std::min<std::size_t>(std::bit_width(input_bytes), by_size_.size() - 1)];
}

}  // namespace tideline::queue
