// Measures what a machine's cores make of a model: a lone request on all of them, and one request on each
// (docs/internals/cores.md).
#pragma once

#include <optional>

#include "planning/measure/measure.h"

namespace tideline {

// For `options.workers`. Nothing for a model that is too quick to tell, or whose concurrent runs lack the memory.
// REQUIRES: `engine` has one thread, and `profile` is of it and of `chain`.
Result<std::optional<CoreSpeeds>> measure_speeds(Engine& engine, const Model& model, const Chain& chain,
                                                 const std::vector<Tensor>& sample, const Profile& profile,
                                                 const MeasureOptions& options);

}  // namespace tideline
