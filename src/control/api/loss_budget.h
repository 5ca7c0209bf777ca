// --max-loss: turns one budget into variants, codecs and an accuracy limit for the planner (docs/guides/max-loss.md).
#pragma once

#include <string>

#include "control/api/task.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// Measures the lossy options on the frames of `source`, or reads them from the cache. Those within the budget become the variants
// of `loaded` and PlanChoice::lossy. REQUIRES: choice.max_loss; `loaded` was made from `arguments`.
Status apply_loss_budget(const std::string& source, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                         const TaskCaller& caller);

// The second half of that, for options that are measured already.
Status use_loss_budget(LossyOptions lossy, ModelArguments arguments, LoadedModel& loaded, PlanChoice& choice,
                       const Control& control);

// kUnsupported for a model whose loss cannot be judged.
Status check_budget_applies(const ModelArguments& arguments, const LoadedModel& loaded);

}  // namespace tideline
