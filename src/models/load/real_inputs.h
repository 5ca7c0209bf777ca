// The rule that no result is computed from real data together with synthetic values. Profiles, plans and runs without data may
// use synthetic values. Pure; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline {

// The inputs that get no value when a source delivers only the image, series or sound of the input section. Inputs that affect
// no output are left out. Empty without an input section, because each request then brings all inputs.
std::vector<std::string> unsupplied_inputs(const LoadedModel& loaded);

// For a model that will get real frames: kInvalidArgument if there are unsupplied_inputs().
Status check_real_inputs(const LoadedModel& loaded);
// For a model that runs on what `arguments` name: kInvalidArgument if they have data for only some of its inputs.
Status check_real_inputs(const LoadedModel& loaded, const ModelArguments& arguments);

// Whether the values of this input reach an output.
bool affects_outputs(const Graph& graph, TensorId input);

}  // namespace tideline
