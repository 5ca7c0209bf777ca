// What adaptation has done during a run. Values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "runtime/adapt/conditions.h"

namespace tideline::adapt {

struct Switch {
  Millis at{0};  // since the deployment began
  std::string from;
  std::string to;
  std::string why;
  // The most time that a request lost: from its first attempt to the start of the successful one. 0 for a planned switch.
  Millis downtime{0};
  bool is_fail_over = false;
};

// A deployment may run for months.
inline constexpr std::size_t kSwitchesKept = 1000;

struct AdaptReport {
  std::vector<Switch> switches = {};  // the latest kSwitchesKept
  std::uint64_t retries = 0;
  std::uint64_t hedges = 0;
  Conditions conditions = {};
  SteadyTime began = {};  // the origin of Switch::at
};

}  // namespace tideline::adapt
