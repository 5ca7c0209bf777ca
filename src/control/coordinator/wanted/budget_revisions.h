// BudgetRevisions: brings the lossy options of tasks with `max_loss` into the running fleet. A BudgetKeeper changes the stored
// options, and this part then reloads the fleet with them, which restarts no task. Thread-safe.
#pragma once

#include <functional>

#include "control/api/budget_keeper.h"
#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/decision_log.h"

namespace tideline::fleet {

class BudgetRevisions {
 public:
  // It is called on a thread of the keeper.
  using Reload = std::function<Status(CoordinatorSetup next, const CancelToken& cancel)>;

  BudgetRevisions(Reload reload, NewsQueue& news);

  // Takes the budgets of a fleet that has just been loaded. `site` is that fleet's CostSnapshot::site.
  void follow(const CoordinatorSetup& setup, const std::shared_ptr<const Fleet>& site);
  BudgetKeeper& keeper() { return keeper_; }
  const BudgetKeeper& keeper() const { return keeper_; }

 private:
  Status revise(const CancelToken& cancel);

  const Reload reload_;
  Mutex mutex_;
  std::function<Result<CoordinatorSetup>(const CancelToken& cancel)> load_ TIDELINE_GUARDED_BY(mutex_);
  BudgetKeeper keeper_;  // Its threads use the members above.
};

}  // namespace tideline::fleet
