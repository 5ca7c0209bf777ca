#include "models/cores/occupancy.h"

#include <algorithm>

namespace tideline::cores {
namespace {

// A pause of both lengths ends a period of load.
constexpr std::chrono::seconds kPauseMin{1};
constexpr int kPauseRuns = 6;

}  // namespace

Occupancy::Run Occupancy::begin(SteadyTime now) {
  const MutexLock lock(mutex_);
  if (running_ == 0 && now > idle_from_) latest_ = {};
  latest_[++begun_ % latest_.size()] = ++running_;
  return {.began = now, .number = begun_, .concurrent = running_, .recent_peak = std::ranges::max(latest_)};
}

bool Occupancy::is_idle(SteadyTime now) {
  const MutexLock lock(mutex_);
  return running_ == 0 && (now > idle_from_ || std::ranges::max(latest_) <= 1);
}

bool Occupancy::end(SteadyTime now, const Run& run) {
  const MutexLock lock(mutex_);
  --running_;
  idle_from_ = now + std::max<Nanos>(kPauseMin, kPauseRuns * (now - run.began));
  return run.concurrent == 1 && run.number == begun_;
}

}  // namespace tideline::cores
