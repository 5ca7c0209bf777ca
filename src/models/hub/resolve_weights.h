// From the name of trained weights to their safetensors file, under the rules of resolve.h.
#pragma once

#include "models/hub/resolve.h"

namespace tideline::hub {

// As resolve_model(). A reference without a file means model.safetensors.
Result<ResolvedModel> resolve_weights(const std::string& weights, const Control& control);

}  // namespace tideline::hub
