// ThreadChoice: how many threads shorten the runs of one model, from the times of its real requests
// (docs/internals/cores.md). A state machine without clock or thread. Not thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <map>

#include "core/base/units.h"

namespace tideline::cores {

class ThreadChoice {
 public:
  // REQUIRES: cores >= 2.
  explicit ThreadChoice(int cores) : cores_(cores), threads_(cores) {}

  // What the wide session should have; at least 2.
  int threads() const { return threads_; }
  // For a run that finds idle cores. False while one thread has to be measured, or has proved as good.
  bool prefers_wide(Bytes input_bytes) const;
  // A run on one thread counts only if it was alone.
  void add(Bytes input_bytes, int threads, Nanos time);

 private:
  // The latest three.
  class Times {
   public:
    void add(Nanos time) { latest_[count_++ % latest_.size()] = time; }
    bool is_known() const { return count_ >= latest_.size(); }
    std::size_t count() const { return count_; }
    Millis median() const;

   private:
    std::array<Nanos, 3> latest_ = {};
    std::size_t count_ = 0;
  };
  struct Size {
    Times narrow, wide;
    int pause = 0;  // lone runs until several threads are tried again
    int last_pause = 0;
  };
  // Returns the number of threads to go on with.
  int search(double speed_up);

  const int cores_;
  int threads_;
  int previous_threads_ = 0;
  double best_speed_up_ = 0;
  int settled_runs_ = 0;       // 0: the search goes on
  std::map<int, Size> sizes_;  // by the power of two of the input's size
};

}  // namespace tideline::cores
