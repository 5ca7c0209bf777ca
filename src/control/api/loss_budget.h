// --max-loss: turns one budget into variants, codecs and an accuracy limit for the planner (docs/guides/max-loss.md).
#pragma once

#include <cstdint>
#include <string>

#include "control/api/lossy_trials.h"
#include "control/api/task.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// kWhileRunning: without cached options the task starts exact, and BudgetedRun fits to its frames.
enum class FirstFit : std::uint8_t { kBeforeStart, kWhileRunning };

// Measures the lossy options on the frames of `source`, or reads them from the cache. Those within the budget become the variants
// of `loaded` and PlanChoice::lossy. REQUIRES: choice.max_loss; `loaded` was made from `arguments`.
Status apply_loss_budget(const std::string& source, const ModelArguments& arguments, const Cluster& cluster, LoadedModel& loaded,
                         PlanChoice& choice, const TaskCaller& caller, FirstFit first_fit = FirstFit::kBeforeStart);

// The same for a task whose caller sends the inputs. It starts exact, or with the options of a service's previous run, and
// BudgetedRun fits to its requests. A folder of images as its sample is measured first.
Status apply_loss_budget(Task& task, const TaskCaller& caller);

// What the fits of a running task need. `task` must outlive it.
Result<LossBudget> budget_of(const Task& task);

// The second half of apply_loss_budget(), for options that are measured already.
Status use_loss_budget(LossyOptions lossy, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                       const Control& control);

// LossBudget::link_bytes, for the rate of all tasks together.
double link_bytes_for(const Cluster& cluster, double rate_hz);

// kUnsupported for a model whose loss cannot be judged.
Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded);

}  // namespace tideline
