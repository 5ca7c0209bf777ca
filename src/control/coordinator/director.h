// Director: chooses which plans a coordinator's tasks follow, and when. `fleet up` uses a Supervisor. A client such as a trial
// (control/trial) passes its own in CoordinatorSetup::director.
#pragma once

#include <vector>

#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/site_edit.h"

namespace tideline::fleet {

struct FleetParts;

class Director {
 public:
  virtual ~Director() = default;

  // These two refuse a fleet before its state is opened, and before its tasks are. The first must be thread-safe.
  virtual Status check_setup(const CoordinatorSetup& setup) const = 0;
  virtual Status check_tasks(const std::vector<ListedTask>& /*tasks*/) const { return {}; }
  // It is called when the tasks' inputs are open, and before any node is contacted.
  virtual Status prepare(FleetParts& parts, const StoredFleet& stored) = 0;

  // These two run on the coordinator's thread, and must not wait for a node. An error becomes Coordinator::failure().
  // The first is called in each round until the planner has a plan.
  virtual Status start(FleetParts& parts) = 0;
  // It is called in each round from then on. Returns whether the status has changed.
  virtual Result<bool> direct(FleetParts& parts) = 0;
};

}  // namespace tideline::fleet
