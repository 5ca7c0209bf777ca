// A constant of model.yaml that is one number follows the request in each open dimension that has the same name in another input,
// as token_type_ids[batch,length] follows input_ids[batch,length]. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "models/load/configured.h"
#include "models/load/inputs.h"

namespace tideline {

// Gives `constants` the sample's sizes, and leaves open those that vary between requests. REQUIRES: add_fixed_inputs().
Status size_constants(const Model& model, const Configured& configured, const std::vector<std::string>& constants,
                      GivenInputs& given);

// Gives them the sizes of one request. REQUIRES: `inputs` are the tensors of cut 0, in its order.
// `omitted`: further inputs that have the value of the sample in this request.
Status fit_constants(const LoadedModel& loaded, std::vector<Tensor>& inputs, const std::vector<std::string>& omitted = {});

}  // namespace tideline
