// Tests the advice of a refusal: plans the admitted tasks and the refused one again, on the changed site, with the search of
// plan_fleet(). That search is a heuristic, so a new plan does not always admit a task that fits beside the present placement.
//
// A trial is the first part of that search, so the whole search repeats its success. All trials of one plan share a budget of
// evaluations. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "core/base/cancel.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/schedulability.h"

namespace tideline::fleet {

class AdviceTrials {
 public:
  // Of the tasks that run in `test` now. The fleet and the profiles must outlive it.
  AdviceTrials(const Fleet& fleet, const FleetProfiles& profiles, const Schedulability& test, CancelToken cancel);

  bool has_budget() const { return budget_ > 0 && !cancel_.cancelled(); }
  // Whether all are admitted with `needs` granted, or with the task at that rate. False without budget.
  bool admits_with(std::size_t task, std::span<const FleetNeed> needs);
  bool admits_at(std::size_t task, double rate_hz);

 private:
  // The task comes last.
  Fleet admitted_and(std::size_t task) const;
  void grant(const FleetNeed& need, Fleet& trial) const;
  bool admits_all(const Fleet& trial);

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const CancelToken cancel_;
  std::vector<std::size_t> admitted_;
  double budget_ = 0;  // in Schedulability::work()
};

}  // namespace tideline::fleet
