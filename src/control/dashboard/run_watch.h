// RunWatch: what a run of a planned fleet (control/tasks/run_fleet.h) looks like while it goes on, in the words of a fleet that
// is kept up. Thread-safe.
#pragma once

#include <memory>
#include <vector>

#include "control/coordinator/fleet_view.h"
#include "control/coordinator/task_tally.h"
#include "control/tasks/run_fleet.h"

namespace tideline::page {

class RunWatch {
 public:
  RunWatch(const fleet::Fleet& fleet, const fleet::FleetPlan& plan);
  // Of one task: it hears what becomes of requests.
  fleet::RequestSink sink(std::size_t task) const;
  std::shared_ptr<const fleet::FleetView> view() const;

 private:
  const fleet::Fleet fleet_;
  const fleet::FleetPlan plan_;
  const std::shared_ptr<const Cluster> cluster_;
  const SteadyTime began_;
  const std::shared_ptr<fleet::UseTally> use_;
  std::vector<std::shared_ptr<fleet::TaskTally>> tallies_;  // by task
};

}  // namespace tideline::page
