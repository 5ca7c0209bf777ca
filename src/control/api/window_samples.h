// A table of readings or a recording as samples for commands that take a model's own inputs.
#pragma once

#include <cstddef>
#include <string>

#include "control/api/caller.h"
#include "models/load/load.h"

namespace tideline {

// Cuts `model.input` into windows as `run` does, applies the input steps, and writes at most `most` evenly spaced ones to the
// folder as .npy files. Returns their number. kUnsupported for a model with several inputs or with noise.
Result<std::size_t> write_window_samples(const ModelArguments& model, std::size_t most, const std::string& folder,
                                         const TaskCaller& caller);

}  // namespace tideline
