// BudgetedRun: the executor of `run --max-loss`. When its BudgetKeeper has changed the lossy options, it plans and deploys the
// task again beside the running plan. Thread-safe.
#pragma once

#include <limits>
#include <memory>
#include <optional>

#include "control/api/budget_keeper.h"
#include "control/api/hosted_task.h"

namespace tideline {

// RunAnswer::plan of the results after a revision.
inline constexpr std::uint32_t kRevisedPlan = std::numeric_limits<std::uint32_t>::max();

// For Hosting::loss_check. REQUIRES: PlanChoice::lossy.
Result<std::shared_ptr<LossCheck>> open_loss_check(const Task& task, const CancelToken& cancel);

class BudgetedRun final : public Executor {
 public:
  // `task` and `first`, which was opened with `hosting`, must outlive it.
  BudgetedRun(const Task& task, const HostedTask& first, Hosting hosting);

  // kInfeasible once no plan within the budget keeps the task's limits.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  bool takes_pixels() const;

 private:
  struct Revision {
    Task task;
    std::unique_ptr<HostedTask> hosted = nullptr;
  };
  class Call;
  Status revise(const CancelToken& cancel);

  const Task& task_;
  const HostedTask& first_;
  const Hosting hosting_;
  ModelArguments arguments_;
  mutable Mutex mutex_;
  std::shared_ptr<Revision> revision_ TIDELINE_GUARDED_BY(mutex_);  // requests in flight keep theirs
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
  BudgetKeeper keeper_;  // last, so that it ends first
};

}  // namespace tideline
