// BudgetedRun: the executor of one task with --max-loss. When its BudgetKeeper has changed the lossy options, it plans and
// deploys the task again beside the running plan. Thread-safe.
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
  // `task` must outlive it. `first` was opened with `hosting`. REQUIRES: PlanChoice::lossy.
  BudgetedRun(const Task& task, std::shared_ptr<const HostedTask> first, Hosting hosting);
  ~BudgetedRun() override { stop_.cancel(); }
  BudgetedRun(const BudgetedRun&) = delete;
  BudgetedRun& operator=(const BudgetedRun&) = delete;

  // After a withdrawal it waits for the next plan, and fails if none can be made.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  // The present revision. Must not outlive this.
  std::shared_ptr<const HostedTask> hosted() const;
  LossCheck& loss_check() const { return *hosting_.loss_check; }

 private:
  class Call;
  // Starts the threads that fit and plan again. False if the second is missing.
  bool begin() TIDELINE_EXCLUDES(mutex_);
  void follow_offers();
  Status revise(const BudgetOffer& offer);
  bool may_use_withdrawn_option() const TIDELINE_REQUIRES(mutex_);

  const Task& task_;
  const Hosting hosting_;
  const LossBudget budget_;
  RefusedVideo refused_video_;           // Only revise() uses it.
  std::shared_ptr<const Task> revised_;  // the same; null before the first revision
  const CancelToken stop_;
  mutable Mutex mutex_;
  std::shared_ptr<const HostedTask> hosted_ TIDELINE_GUARDED_BY(mutex_);       // requests in flight keep theirs
  std::shared_ptr<const LossyOptions> options_ TIDELINE_GUARDED_BY(mutex_);    // that it was planned with
  std::optional<FirstStageOption> offered_stage_ TIDELINE_GUARDED_BY(mutex_);  // when it was planned
  bool is_following_offers_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool is_revised_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
  BudgetKeeper keeper_;
  ThreadPool revising_{1};  // last, so that it ends first
};

}  // namespace tideline
