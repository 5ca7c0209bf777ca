#include "control/coordinator/wanted/budget_revisions.h"

#include <utility>

namespace tideline::fleet {

BudgetRevisions::BudgetRevisions(Reload reload, NewsQueue& news)
    : reload_(std::move(reload)),
      keeper_([this](const CancelToken& cancel) { return revise(cancel); },
              [&news](LogLevel /*level*/, const std::string& line) { news.add(line); }) {}

void BudgetRevisions::follow(const CoordinatorSetup& setup, const std::shared_ptr<const Fleet>& site) {
  keeper_.keep(setup.budgets ? *setup.budgets : std::vector<KeptBudget>());
  for (const FleetTask& task : setup.fleet.tasks)
    if (task.max_loss) keeper_.revise_unless_current(task.lossy);
  const MutexLock lock(mutex_);
  load_ = nullptr;
  if (!setup.load_again) return;
  load_ = [load = setup.load_again, file_sha256 = setup.file_sha256, files = setup.files, withheld = setup.withheld_tasks,
           variables = setup.variables, site](const CancelToken& cancel) -> Result<CoordinatorSetup> {
    TIDELINE_TRY(CoordinatorSetup next, load(cancel));
    next.file_sha256 = file_sha256;
    next.files = files;
    next.variables = variables;
    next.withheld_tasks = withheld;
    // The operator loads a fleet without the addresses of offline nodes.
    next.fleet.cluster = site->cluster;
    next.revises = site;
    return next;
  };
}

Status BudgetRevisions::revise(const CancelToken& cancel) {
  MutexLock lock(mutex_);
  const auto load = load_;
  lock.unlock();
  if (!load) return {};
  TIDELINE_TRY(CoordinatorSetup next, load(cancel));
  return reload_(std::move(next), cancel);
}

}  // namespace tideline::fleet
