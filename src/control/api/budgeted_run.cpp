#include "control/api/budgeted_run.h"

#include <utility>

#include "control/api/loss_budget.h"
#include "control/api/lossy_store.h"
#include "core/base/log.h"

namespace tideline {

Result<std::shared_ptr<LossCheck>> open_loss_check(const Task& task, const CancelToken& cancel) {
  TIDELINE_TRY(auto exact, LossCheck::open_exact(task.loaded, cancel));
  // use_loss_budget() has merged the budget with an explicit limit.
  const double least = task.spec.choice.question.limits.of(Objective::kAccuracy).value_or(0);
  return std::make_shared<LossCheck>(task.loaded, std::move(exact), task.loaded.accuracy.value_or(1) - least);
}

class BudgetedRun::Call final : public Executor::Pending {
 public:
  Call(std::shared_ptr<Revision> revision, std::unique_ptr<Pending> pending)
      : revision_(std::move(revision)), pending_(std::move(pending)) {}

  Result<InferResponse> wait() override {
    Result<InferResponse> response = pending_->wait();
    if (response) response->plan = kRevisedPlan;
    return response;
  }

 private:
  const std::shared_ptr<Revision> revision_;
  const std::unique_ptr<Pending> pending_;
};

BudgetedRun::BudgetedRun(const Task& task, const HostedTask& first, Hosting hosting)
    : task_(task),
      first_(first),
      hosting_(std::move(hosting)),
      arguments_(task.spec.inputs.model),
      keeper_([this](const CancelToken& cancel) { return revise(cancel); },
              [](const std::string& line) { log(LogLevel::kWarning, line); }) {
  arguments_.cut_width = task.loaded.cut_width;
  const PlanChoice& choice = task.spec.choice;
  keeper_.keep({{.budget = {arguments_, {std::shared_ptr<void>(), &task.loaded}, *choice.max_loss, choice.lossy->folder},
                 .name = "--max-loss",
                 .check = hosting_.loss_check,
                 .rate_hz = choice.rate_per_s > 0 ? choice.rate_per_s : SceneFrames::kRateMax}});
}

Status BudgetedRun::revise(const CancelToken& cancel) {
  const TaskCaller caller{.control = {.cancel = cancel}, .credentials = task_.credentials};
  TIDELINE_TRY(LoadedModel loaded, load_model(arguments_, caller.control));
  auto next = std::make_shared<Revision>(
      Revision{{.spec = task_.spec, .loaded = std::move(loaded), .cluster = task_.cluster, .credentials = task_.credentials}});
  Task& task = next->task;
  TIDELINE_CHECK_OK(use_loss_budget(read_lossy_options(task.spec.choice.lossy->folder), arguments_, task.loaded, task.spec.choice,
                                    caller.control));
  if (Status planned = plan_task(task, caller); !planned) {
    if (planned.error().code != ErrorCode::kInfeasible) return planned;
    const MutexLock lock(mutex_);
    failure_ = with_context(planned.error(), "the scene has changed, and within --max-loss");
    return {};
  }
  TIDELINE_TRY(next->hosted, HostedTask::open(task, hosting_, caller.control));
  const MutexLock lock(mutex_);
  // The previous one is destroyed after the lock.
  revision_.swap(next);
  return {};
}

Result<std::unique_ptr<Executor::Pending>> BudgetedRun::start(const InferRequest& request) {
  (void)keeper_.start();
  MutexLock lock(mutex_);
  if (failure_) return *failure_;
  std::shared_ptr<Revision> revision = revision_;
  lock.unlock();
  if (!revision) return first_.executor()->start(request);
  TIDELINE_TRY(auto pending, revision->hosted->executor()->start(request));
  return std::unique_ptr<Pending>(std::make_unique<Call>(std::move(revision), std::move(pending)));
}

bool BudgetedRun::takes_pixels() const {
  const MutexLock lock(mutex_);
  return (revision_ ? *revision_->hosted : first_).model().takes_pixels();
}

}  // namespace tideline
