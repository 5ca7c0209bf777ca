// Saves a plan with its scope, and applies a saved one to a model that may have other weights or another sample.
#pragma once

#include <string>

#include "planning/choose/plan_answer.h"
#include "planning/plan/plan_file.h"

namespace tideline {

// `plan` was made with the question and the profiles of `answer`. `loaded` is null if the model was not loaded.
PlanFile plan_to_save(const Plan& plan, const PlanAnswer& answer, const LoadedModel* loaded);

// "-" is standard input.
Result<PlanFile> read_saved_plan(const std::string& path);

// kInvalidArgument unless the model has the plan's weights, or has its graph and nothing in the plan depends on the weights.
Status check_plan_weights(const PlanFile& file, const Model& model, const Chain& chain);

// The plan with the hashes and block numbers of `loaded`. One for other blocks is returned as it is, and lower() refuses it.
// REQUIRES: the plan's variant is loaded.
Result<Plan> plan_for_model(const PlanFile& file, const LoadedModel& loaded, const ModelArguments& arguments);

}  // namespace tideline
