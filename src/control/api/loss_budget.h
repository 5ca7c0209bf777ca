// --max-loss: turns one budget into variants, codecs and an accuracy limit for the planner (docs/guides/less-work.md).
#pragma once

#include <cstdint>
#include <string>

#include "control/api/budget_keeper.h"
#include "control/api/task.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// When a task without cached options is fitted. One that is LossBudget::starts_unfitted() is not, unless its limits need that.
enum class FirstFit : std::uint8_t {
  kAlways,  // even such a task, because nothing will check its results
  kBeforeStart,
  kWhileRunning,  // It starts exact, and BudgetedRun fits to its frames.
};

// Measures the lossy options on the frames of `source`, or reads them from the cache. Those within the budget become the variants
// of `loaded` and PlanChoice::lossy. REQUIRES: choice.max_loss; `loaded` was made from `arguments`.
Status apply_loss_budget(const std::string& source, const ModelArguments& arguments, const Cluster& cluster, LoadedModel& loaded,
                         PlanChoice& choice, const TaskCaller& caller, FirstFit first_fit = FirstFit::kAlways,
                         const std::string& device = {});

// The same for a task whose caller sends the inputs. It starts exact, or with the options of a service's previous run, and
// BudgetedRun fits to its requests, or first to its sample_folder(). On a cluster, that folder is measured before the start.
Status apply_loss_budget(Task& task, const TaskCaller& caller);
// Its sample, if that is a folder with enough inputs for a fit; otherwise empty.
std::string sample_folder(const Task& task);

// What the fits of a running task need. `task` must outlive it.
Result<LossBudget> budget_of(const Task& task);

// The second half of apply_loss_budget(). REQUIRES: the offer has all its variants.
void use_loss_budget(const BudgetOffer& offer, LoadedModel& loaded, PlanChoice& choice);

// `exact` is as for LossCheck.
Result<std::shared_ptr<LossCheck>> make_loss_check(const LossBudget& budget, std::shared_ptr<Executor> exact);

// A note if the budget cannot use the model's score margin.
void note_unused_margin(const LossBudget& budget, const TaskCaller& caller);

// LossBudget::link_bytes, for the rate of all tasks together.
double link_bytes_for(const Cluster& cluster, double rate_hz);

// kUnsupported for a model whose loss cannot be judged.
Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded);

// For LossBudget::tries_first_stage. It runs in this process, on the CPU, and plans take that for the source.
bool can_run_first_stage(const Node& source, const LoadedModel& loaded);

// For LossBudget::lacks_memory.
bool lacks_memory_here(const Node& source, const LoadedModel& loaded);

}  // namespace tideline
