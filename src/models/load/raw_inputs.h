// Where a model still holds its inputs, as opposed to features (docs/internals/source-policy.md). Stateless.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "models/load/load.h"

namespace tideline {

// The files that `arguments` give for inputs that have a default in the model, by input. Such a value is loaded as a weight.
std::map<std::string, std::string> replaced_defaults(const Graph& graph, const ModelArguments& arguments);

// The first cut of `chain` behind a layer with learned weights from which on only features cross: no input, and nothing that was
// computed from one without such a layer. The last cut if there is none. The `constants` and the `state` of model.yaml are
// exempt. `arguments`: those that the graph was loaded with.
Result<std::uint32_t> first_feature_cut(const Model& model, const Chain& chain, const ModelArguments& arguments);

// kInvalidArgument if a layer behind the noise reads a replaced default that is not one of the `fixed` inputs.
Status check_defaults_obey_noise(const Graph& graph, const Chain& chain, const ModelArguments& arguments,
                                 const std::vector<std::string>& fixed);

}  // namespace tideline
