// The values of `constants` and the initial `state` of model.yaml.
#pragma once

#include "models/load/configured.h"
#include "models/load/inputs.h"

namespace tideline {

// Adds to `given` those that it has no value for. kInvalidArgument when one is no input of the model, or does not fit it.
Status add_fixed_inputs(const Graph& graph, const Configured& configured, GivenInputs& given);

// Whether each output of the state can be the input of the next request. REQUIRES: the model is probed.
Status check_state(const Graph& graph, const std::vector<StateSection>& state);

}  // namespace tideline
