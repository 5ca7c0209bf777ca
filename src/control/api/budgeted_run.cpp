#include "control/api/budgeted_run.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/loss_budget.h"
#include "control/api/lossy_store.h"
#include "control/api/plan_again.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/tensor/lists.h"
#include "models/model/model_copy.h"
#include "planning/task/options.h"

namespace tideline {
namespace {

constexpr std::chrono::milliseconds kOfferPoll{100};

// Each revision has its own variants. REQUIRES: check_budget_applies(), so there are no exits.
Result<LoadedModel> copy_without_variants(const LoadedModel& from, int threads) {
  TIDELINE_TRY(auto engine, make_engine({.threads = threads}));
  TIDELINE_TRY(Model model, copy_model(from.model));
  return LoadedModel{.engine = std::move(engine),
                     .model = std::move(model),
                     .chain = from.chain,
                     .sample = copies_of(from.sample),
                     .made_up_inputs = from.made_up_inputs,
                     .named_inputs = from.named_inputs,
                     .labels = from.labels,
                     .accuracy = from.accuracy,
                     .gates = from.gates,
                     .cut_width = from.cut_width,
                     .named_values = from.named_values,
                     .result_parts = from.result_parts};
}

// The stored fit, as far as the task has loaded its variants.
BudgetOffer first_fit_of(const Task& task) {
  BudgetOffer fit{read_lossy_options(task.spec.choice.lossy->folder)};
  for (const LoadedVariant& variant : task.loaded.variants) fit.variants[variant.file] = variant.loaded;
  if (fit.lossy.first_stage != task.spec.choice.lossy->first_stage) fit.lossy.first_stage.reset();
  if (const auto& stage = fit.lossy.first_stage; stage && task.spec.choice.first_stage_model)
    fit.variants[variant_file(fit.lossy.folder, *stage)] = task.spec.choice.first_stage_model;
  std::erase_if(fit.lossy.options, [&](const LossyOption& option) {
    return option.is_within_budget && !option.variant.empty() && !fit.variants.contains(variant_file(fit.lossy.folder, option));
  });
  return fit;
}

}  // namespace

Result<std::shared_ptr<LossCheck>> open_loss_check(const Task& task, const CancelToken& cancel) {
  // use_loss_budget() has merged the budget with an explicit limit.
  const double least = task.spec.choice.question.limits.of(Objective::kAccuracy).value_or(0);
  TIDELINE_TRY(LossBudget budget, budget_of(task));
  // The difference has a rounding error.
  if (const double allowed = task.loaded.accuracy.value_or(1) - least; allowed < budget.max_loss - 1e-9)
    budget.max_loss = allowed;
  std::shared_ptr<Executor> exact;
  if (!budget.checks_on_server()) {
    TIDELINE_TRY(exact, LossCheck::open_exact(task.loaded, cancel));
  }
  TIDELINE_TRY(auto check, make_loss_check(budget, std::move(exact)));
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
      options_(task.spec.choice.lossy),
      offered_stage_(options_->first_stage),
      keeper_([&task](LogLevel level, const std::string& line) { log(level, respelled(line, task.spec.entry)); }) {
  const double rate_hz = task.spec.choice.rate_per_s;
  keeper_.keep({{.budget = budget_,
                 .name = fmt::format("--max-loss of {}", printable(budget_.arguments.model, 400)),
                 .check = hosting_.loss_check,
                 .first = first_fit_of(task),
                 .source = sample_folder(task),
                 .rate_hz = rate_hz > 0 ? rate_hz : SceneFrames::kRateMax,
                 .is_alone = true}});
  // Without a cluster there is no other machine to turn to.
  if (!budget_.has_nodes) keeper_.set_short_of_capacity({budget_.folder});
  if (!sample_folder(task).empty()) (void)begin();
}

bool BudgetedRun::begin() {
  (void)keeper_.start();
  const MutexLock lock(mutex_);
  is_following_offers_ = is_following_offers_ || revising_.post([this] { follow_offers(); });
  return is_following_offers_;
}

void BudgetedRun::follow_offers() {
  Backoff backoff(kOfferPoll, std::chrono::minutes(1));
  while (!stop_.wait_for(backoff.next()))
    guarded("planning with changed lossy options", [&] {
      const std::shared_ptr<const BudgetOffer> offer = keeper_.update().at(budget_.folder);
      MutexLock lock(mutex_);
      const bool is_planned = offer->lossy.options == options_->options && offer->lossy.first_stage == offered_stage_;
      lock.unlock();
      const Status revised = is_planned ? Status() : revise(*offer);
      if (revised)
        backoff.reset();
      else if (!stop_.cancelled())
        log(LogLevel::kWarning,
            "cannot plan with the changed lossy options; retrying: " + printable(revised.error().message, 800));
      lock.lock();
      failure_ = revised ? std::nullopt : std::optional(revised.error());
    });
}

Status BudgetedRun::revise(const BudgetOffer& offer) {
  struct Revision {
    Task task;
    std::unique_ptr<HostedTask> hosted = nullptr;
  };
  const TaskCaller caller{.control = {.cancel = stop_}, .access = task_.access};
  TIDELINE_TRY(LoadedModel loaded, copy_without_variants(task_.loaded, budget_.arguments.threads));
  const auto next = std::make_shared<Revision>(
      Revision{{.spec = task_.spec, .loaded = std::move(loaded), .cluster = task_.cluster, .access = task_.access}});
  Task& task = next->task;
  task.refused_video = refused_video_;
  use_loss_budget(offer, task.loaded, task.spec.choice);
  Hosting hosting = hosting_;
  hosting.source_gates = this->hosted()->model().source_gates();
  hosting.with_second_of = &task_;
  while (!next->hosted) {
    TIDELINE_CHECK_OK(plan_again(task, revised_ ? *revised_ : task_, caller));
    auto opened = HostedTask::open(task, hosting, caller.control);
    if (opened)
      next->hosted = std::move(*opened);
    else if (!avoid_missing_feature(task, opened.error(), caller))
      return opened.error();
    refused_video_ = task.refused_video;
  }
  const FirstStageOption* const stage = task.first_stage();
  const std::string option =
      stage == nullptr ? option_name(task.chosen.plan) : stage->variant + (stage->has_threshold() ? " first" : "");
  log(LogLevel::kInfo, fmt::format("{}: the new plan {}", printable(budget_.arguments.model, 400),
                                   option.empty() ? "has no lossy variant or codec" : "uses " + option));
  revised_ = {next, &task};
  // The previous one is destroyed after the lock.
  std::shared_ptr<const HostedTask> hosted(next, next->hosted.get());
  const MutexLock lock(mutex_);
  hosted_.swap(hosted);
  is_revised_ = true;
  options_ = task.spec.choice.lossy;
  offered_stage_ = offer.lossy.first_stage;
  return {};
}

bool BudgetedRun::may_use_withdrawn_option() const {
  const std::set<std::string> withdrawn = loss_check().withdrawn();
  return !withdrawn.empty() && std::ranges::any_of(options_->options, [&](const LossyOption& option) {
    return option.is_within_budget && withdrawn.contains(option_name(option));
  });
}

Result<std::unique_ptr<Executor::Pending>> BudgetedRun::start(const InferRequest& request) {
  const bool can_plan = begin();
  MutexLock lock(mutex_);
  while (may_use_withdrawn_option()) {
    if (failure_) return respelled(with_context(*failure_, "the scene has changed, and within --max-loss"), task_.spec.entry);
    if (!can_plan) return Error{ErrorCode::kOverloaded, "cannot start a thread to plan again"};
    const MutexPause pause(mutex_);
    if (request.cancel.wait_for(kOfferPoll)) return Error{ErrorCode::kCancelled, "interrupted"};
  }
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
