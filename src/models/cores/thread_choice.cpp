#include "models/cores/thread_choice.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace tideline::cores {
namespace {

constexpr double kSpeedUpMin = 1.15;
// Half of the threads are enough if they keep this share of the speed.
constexpr double kKeptSpeed = 0.92;
// The first runs on one thread are spread out, so that they do not dominate a short job.
constexpr std::size_t kWideRunsPerTrial = 3;
constexpr int kPauseRunsMin = 4, kPauseRunsMax = 256;
// The search starts again after so many runs, because another process may have held cores during it.
constexpr int kSearchPeriodRuns = 1000;

int size_class(Bytes bytes) { return static_cast<int>(std::bit_width(bytes)); }

}  // namespace

Millis ThreadChoice::Times::median() const {
  return std::clamp(latest_[0], std::min(latest_[1], latest_[2]), std::max(latest_[1], latest_[2]));
}

bool ThreadChoice::prefers_wide(Bytes input_bytes) const {
  const auto found = sizes_.find(size_class(input_bytes));
  if (found == sizes_.end()) return true;
  const Size& size = found->second;
  return size.pause == 0 && (size.narrow.is_known() || size.wide.count() < kWideRunsPerTrial * (size.narrow.count() + 1));
}

int ThreadChoice::search(double speed_up) {
  if (settled_runs_ > 0) {
    if (++settled_runs_ < kSearchPeriodRuns) return threads_;
    settled_runs_ = 0;
    best_speed_up_ = 0;
    return cores_;
  }
  const bool is_worse = speed_up < kKeptSpeed * best_speed_up_;
  best_speed_up_ = std::max(best_speed_up_, speed_up);
  if (const int half = (threads_ + 1) / 2; !is_worse && half > 1 && half >= kKeptSpeed * best_speed_up_) {
    previous_threads_ = threads_;
    return half;
  }
  settled_runs_ = 1;
  return is_worse ? previous_threads_ : threads_;
}

void ThreadChoice::add(Bytes input_bytes, int threads, Nanos time) {
  Size& size = sizes_[size_class(input_bytes)];
  if (threads == 1) {
    size.narrow.add(time);
    size.pause = std::max(0, size.pause - 1);
  }
  if (threads != threads_) return;
  size.wide.add(time);
  if (!size.wide.is_known() || !size.narrow.is_known()) return;
  const double speed_up = size.narrow.median() / size.wide.median();
  if (const int next = search(speed_up); std::exchange(threads_, next) != next) {
    for (auto& [power, each] : sizes_) each.wide = {};
  } else if (speed_up < kSpeedUpMin) {
    size.pause = size.last_pause = std::clamp(2 * size.last_pause, kPauseRunsMin, kPauseRunsMax);
    size.wide = {};
  } else {
    size.last_pause = 0;
  }
}

}  // namespace tideline::cores
