// Occupancy: how many runs have lately shared a machine's cores. It has no clock. Thread-safe.
#pragma once

#include <array>
#include <cstdint>

#include "core/base/mutex.h"
#include "core/base/units.h"

namespace tideline::cores {

class Occupancy {
 public:
  struct Run {
    SteadyTime began;
    std::uint64_t number = 0;
    int concurrent = 1;  // at its start, itself included
    // The most among the latest runs. Several threads do less work for each core, so a machine that is nearly full must not
    // take a short gap for idleness.
    int recent_peak = 1;
  };
  Run begin(SteadyTime now);
  // Whether it was alone from start to end.
  bool end(SteadyTime now, const Run& run);
  // Whether a run that began now would find no other, and no recent overlap.
  bool is_idle(SteadyTime now);

 private:
  Mutex mutex_;
  int running_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::uint64_t begun_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::array<int, 8> latest_ TIDELINE_GUARDED_BY(mutex_) = {};
  SteadyTime idle_from_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::cores
