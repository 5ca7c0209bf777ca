// Supervisor: the director of `fleet up`. It keeps the fleet's guarantees while tasks come and go, costs are measured, and nodes
// fail, slow down and return (docs/internals/supervision.md). Only an invalid configuration is final; everything else is retried.
#pragma once

#include <optional>

#include "control/coordinator/director.h"
#include "control/coordinator/observed/rate_monitor.h"

namespace tideline::fleet {

class Supervisor final : public Director {
 public:
  // It fails with kInvalidArgument for a fleet whose guarantees are not those of the queueing model.
  Status check_setup(const CoordinatorSetup& setup) const override;
  Status check_tasks(const std::vector<ListedTask>& tasks) const override { return check_task_count(tasks); }
  Status prepare(FleetParts& parts, const StoredFleet& stored) override;
  Status start(FleetParts& parts) override;
  Result<bool> direct(FleetParts& parts) override;

 private:
  std::optional<SteadyTime> first_plan_by_;
  RateMonitor rates_;
};

}  // namespace tideline::fleet
