// What nodes get in place of a model's sample, for profiles, warm-ups and trials (docs/internals/source-policy.md). The sample
// may be a frame of any task of the model, also of one that keeps its input. Thread-safe.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline {

// One value for each of `loaded.sample`, which depends only on its type and shape, or on the width and height of its images.
// The inputs in `kept` keep their values.
Result<std::vector<Tensor>> synthetic_sample(const LoadedModel& loaded, std::span<const std::string> kept);

// For a request of a task, whose named inputs go with each of its frames anyway.
inline Result<std::vector<Tensor>> synthetic_request(const LoadedModel& loaded) {
  return synthetic_sample(loaded, loaded.named_inputs);
}

}  // namespace tideline
