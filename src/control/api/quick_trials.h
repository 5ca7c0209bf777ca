// Tries the quicker forms of a model on a sample of its inputs: int8 with more and more layers in float, and bfloat16. Each is
// judged alone, and a classifier's also as the first stage of a cascade (docs/internals/cascade.md).
#pragma once

#include <optional>
#include <string>

#include "control/api/following_trial.h"
#include "control/api/lossy_trials.h"

namespace tideline {

// An int8 that is within the budget by itself, for nodes.
struct Int8Variant {
  LossyOption option;
  std::string onnx;
  FrameResults results;  // of the held-out inputs
  bool is_quicker = false;
};

// Adds the first stage, the int8 variant and notes to `found`, and writes their files to the budget's folder. kInvalidArgument if
// the original finds too little in the sample.
Result<std::optional<Int8Variant>> try_quick_models(const LossBudget& budget, const ModelArguments& arguments,
                                                    const RequestSample& sample, LossyOptions& found, const Control& control);

}  // namespace tideline
