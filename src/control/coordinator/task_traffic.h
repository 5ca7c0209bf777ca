// TaskTraffic: what the results of one task say about its nodes: how fast they compute, and whether the task is late.
// Thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "net/client/report.h"
#include "runtime/adapt/conditions.h"

namespace tideline::fleet {

class TaskTraffic {
 public:
  struct Expected {
    std::uint32_t node = 0;
    Millis compute{0};  // by the profile
  };
  // The task runs under a new plan. By the name of the node; empty: the plan is changing, or has no such prediction.
  void expect(std::map<std::string, Expected> by_node);
  void answered(Millis latency, Millis deadline, const RunAnswer& answer);
  void timed_out();

  // Two of the last ten requests under this plan were.
  bool is_late() const;
  // Since the last result, the last new plan or resume().
  Millis silence() const;
  // The task has not been expected to have results until now.
  void resume();
  // Those since the last call.
  std::vector<adapt::Sample> take_samples();

 private:
  void count(bool is_late);  // with mutex_

  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, Expected> expected_;
  SteadyTime since_{};
  SteadyTime heard_ = std::chrono::steady_clock::now();
  std::deque<bool> late_;
  std::vector<adapt::Sample> samples_;
};

}  // namespace tideline::fleet
