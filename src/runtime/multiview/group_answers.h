// Applies the output section of model.yaml to a group's probabilities, so that its events are those of any other classifier.
#pragma once

#include <string>
#include <vector>

#include "models/load/load.h"
#include "runtime/multiview/group_result.h"

namespace tideline {

// A model that reads probabilities, with the group's output steps and labels. Without an output section it gives the best class.
// `config`: as GroupArguments has it.
Result<LoadedModel> load_group_output(const GroupModel& model, const std::string& config, const Control& control);
// The outputs of that model's `steps`.
Result<std::vector<Tensor>> group_outputs(const std::vector<OutputStep>& steps, const std::vector<double>& probabilities);

}  // namespace tideline
