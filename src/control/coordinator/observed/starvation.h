// Whether a task without a reservation on its gateway gets less there than a plan without servers would give it
// (docs/internals/supervision.md#following-the-site). It sums the gateways' loads once, so a question costs no scan of the fleet.
#pragma once

#include <cstdint>
#include <map>

#include "control/coordinator/managed_task.h"

namespace tideline::fleet {

class Starvation {
 public:
  void add(const ManagedTask& task);
  bool is_starved(const ManagedTask& task) const;  // on any of its gateways

 private:
  // By gateway:
  std::map<std::size_t, double> reserved_cores_;
  std::map<std::size_t, std::map<std::int64_t, double>> demand_;  // by priority: its load if those tasks ran there alone
};

}  // namespace tideline::fleet
