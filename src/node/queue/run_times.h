// Predicts a duration from its latest measurements.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "core/base/mutex.h"
#include "core/base/units.h"

namespace tideline::queue {

// Zero: unknown.
struct TimeEstimate {
  Nanos typical{0};
  Nanos spread{0};  // by which a slow case exceeds that
};

// It follows a change after two measurements, and ignores a single outlier such as a cold run. Thread-safe.
class RecentTimes {
 public:
  void add(Nanos time);
  TimeEstimate estimate() const;

 private:
  mutable Mutex mutex_;
  std::array<Nanos, 8> latest_ TIDELINE_GUARDED_BY(mutex_) = {};  // the newest first
};

// The run times of one segment. Inputs whose sizes differ by a factor of two or more are measured apart. Thread-safe.
class RunTimes {
 public:
  RecentTimes& of(Bytes input_bytes);

 private:
  std::array<RecentTimes, 32> by_size_;
};

}  // namespace tideline::queue
