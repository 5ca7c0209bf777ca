// Why the queueing model refused a task: what would admit it beside the running tasks, and the highest rate that fits as it is.
//
// Every answer is found by running the admission test with the change. With `trials` it is then widened until a new plan admits
// the task too, or else says that it depends on the present placement. Not thread-safe. Leaves the running tasks as they are.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "planning/fleet/advice_trials.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {

struct Refusal {
  std::string why = {};
  std::vector<FleetNeed> needs = {};
  std::optional<double> max_rate_hz = {};
};

class Refusals {
 public:
  // The references must outlive it, and the running tasks must not change.
  Refusals(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, Schedulability& test,
           AdviceTrials* trials = nullptr);
  // REQUIRES: it does not run.
  const Refusal& of(std::size_t task);

 private:
  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const Demands& demands_;
  Schedulability& test_;
  AdviceTrials* trials_;
  std::map<std::pair<std::uint32_t, double>, Refusal> known_;  // by kind and deadline
  // By family, deadline, and the loads of its places.
  std::map<std::tuple<std::uint32_t, double, std::set<std::uint64_t>>, Refusal> of_equals_;
};

}  // namespace tideline::fleet
