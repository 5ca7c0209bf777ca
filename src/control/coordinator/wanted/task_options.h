// TaskOptions: gives the running tasks with `max_loss` the options that their budgets offer now. It reads no file, and restarts
// no task. Only the coordinator's thread uses it.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "control/api/budget_keeper.h"
#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/decision_log.h"

namespace tideline::fleet {

struct FleetParts;

class TaskOptions {
 public:
  explicit TaskOptions(NewsQueue& news);

  // Takes the budgets of a fleet that has just been loaded.
  void follow(FleetParts& parts);
  // Returns whether a task has other options, and so needs a new plan.
  bool update(FleetParts& parts);
  BudgetKeeper& keeper() { return keeper_; }
  const BudgetKeeper& keeper() const { return keeper_; }

 private:
  void take_offers(FleetParts& parts);

  // Both by LossBudget::folder.
  BudgetKeeper::Offers offers_;
  std::map<std::string, LossyOptions> options_;  // as tasks have them
  BudgetKeeper keeper_;
};

}  // namespace tideline::fleet
