#include "control/api/budgeted_run.h"

#include <utility>

#include <fmt/format.h>

#include "control/api/loss_budget.h"
#include "control/api/lossy_store.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/byte_source.h"
#include "models/model/weight_file.h"
#include "planning/task/options.h"

namespace tideline {

Result<std::shared_ptr<LossCheck>> open_loss_check(const Task& task, const CancelToken& cancel) {
  TIDELINE_TRY(auto exact, LossCheck::open_exact(task.loaded, cancel));
  // use_loss_budget() has merged the budget with an explicit limit.
  const double least = task.spec.choice.question.limits.of(Objective::kAccuracy).value_or(0);
  TIDELINE_TRY(const LossBudget budget, budget_of(task));
  auto check = std::make_shared<LossCheck>(
      check_rules_of(task.loaded, task.loaded.accuracy.value_or(1) - least, budget.threshold()), std::move(exact));
  check->set_options(*task.spec.choice.lossy);
  return check;
}

class BudgetedRun::Call final : public Executor::Pending {
 public:
  Call(std::shared_ptr<const HostedTask> hosted, bool is_revised, std::unique_ptr<Pending> pending)
      : hosted_(std::move(hosted)), is_revised_(is_revised), pending_(std::move(pending)) {}

  Result<InferResponse> wait() override {
    Result<InferResponse> response = pending_->wait();
    if (response && is_revised_) response->plan = kRevisedPlan;
    return response;
  }

 private:
  const std::shared_ptr<const HostedTask> hosted_;
  const bool is_revised_;
  const std::unique_ptr<Pending> pending_;
};

BudgetedRun::BudgetedRun(const Task& task, std::shared_ptr<const HostedTask> first, Hosting hosting)
    : task_(task),
      hosting_(std::move(hosting)),
      budget_(budget_of(task).value()),
      refused_video_(task.refused_video),
      hosted_(std::move(first)),
      keeper_([this](const CancelToken& cancel) { return revise(cancel); },
              [&task](LogLevel level, const std::string& line) { log(level, respelled(line, task.spec.entry)); }) {
  const double rate_hz = task.spec.choice.rate_per_s;
  keeper_.keep({{.budget = budget_,
                 .name = fmt::format("--max-loss of {}", printable(budget_.arguments.model, 400)),
                 .check = hosting_.loss_check,
                 .rate_hz = rate_hz > 0 ? rate_hz : SceneFrames::kRateMax,
                 .is_alone = true}});
}

Result<LoadedModel> BudgetedRun::load_again(const Control& control) const {
  TIDELINE_TRY(LoadedModel loaded, load_model(budget_.arguments, control));
  const Chain& running = task_.loaded.chain;
  if (loaded.chain.model_sha256 != running.model_sha256 || loaded.chain.structure_sha256 != running.structure_sha256 ||
      loaded.chain.output_steps != running.output_steps || loaded.gates != task_.loaded.gates)
    return Error{ErrorCode::kNotFound, "the model's files have changed since it was loaded"};
  if (depends_on_its_files(loaded.model)) TIDELINE_CHECK_OK(move_weights_to_file(loaded.model, large_files_folder()));
  return loaded;
}

Status BudgetedRun::revise(const CancelToken& cancel) {
  struct Revision {
    Task task;
    std::unique_ptr<HostedTask> hosted = nullptr;
  };
  LossyOptions lossy = read_lossy_options(budget_.folder);
  const auto fail = [this, is_withdrawal = lossy.fitted_ms == 0](const Error& error) {
    const MutexLock lock(mutex_);
    if (is_withdrawal)
      failure_ = respelled(with_context(error, "the scene has changed, and within --max-loss"), task_.spec.entry);
    return error;
  };
  const TaskCaller caller{.control = {.cancel = cancel}, .credentials = task_.credentials};
  auto loaded = load_again(caller.control);
  if (!loaded) return fail(loaded.error());
  const auto next = std::make_shared<Revision>(
      Revision{{.spec = task_.spec, .loaded = std::move(*loaded), .cluster = task_.cluster, .credentials = task_.credentials}});
  Task& task = next->task;
  task.refused_video = refused_video_;
  TIDELINE_CHECK_OK(use_loss_budget(std::move(lossy), budget_.arguments, task.loaded, task.spec.choice, caller.control));
  while (!next->hosted) {
    if (const Status planned = plan_task(task, caller); !planned)
      return planned.error().code == ErrorCode::kInfeasible ? fail(planned.error()) : planned.error();
    auto opened = HostedTask::open(task, hosting_, caller.control);
    if (opened)
      next->hosted = std::move(*opened);
    else if (!avoid_old_node(task, opened.error(), caller))
      return opened.error();
    refused_video_ = task.refused_video;
  }
  const std::string option = option_name(task.chosen.plan);
  log(LogLevel::kInfo, fmt::format("{}: the new plan {}", printable(budget_.arguments.model, 400),
                                   option.empty() ? "has no lossy variant or codec" : "uses " + option));
  // The previous one is destroyed after the lock.
  std::shared_ptr<const HostedTask> hosted(next, next->hosted.get());
  const MutexLock lock(mutex_);
  hosted_.swap(hosted);
  is_revised_ = true;
  failure_.reset();
  return {};
}

Result<std::unique_ptr<Executor::Pending>> BudgetedRun::start(const InferRequest& request) {
  (void)keeper_.start();
  MutexLock lock(mutex_);
  if (failure_) return *failure_;
  std::shared_ptr<const HostedTask> hosted = hosted_;
  const bool is_revised = is_revised_;
  lock.unlock();
  TIDELINE_TRY(auto pending, hosted->executor()->start(request));
  return std::unique_ptr<Pending>(std::make_unique<Call>(std::move(hosted), is_revised, std::move(pending)));
}

std::shared_ptr<const HostedTask> BudgetedRun::hosted() const {
  const MutexLock lock(mutex_);
  return hosted_;
}

}  // namespace tideline
