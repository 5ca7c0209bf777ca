// What a person should know of a model's answer: whether the labels are those of its classes, and whether its boxes can be right.
// Pure, thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/load/load.h"
#include "models/model/chain.h"

namespace tideline {

// How many classes the output steps choose from; kUnknownDim if the model does not show it.
std::int64_t class_count_of(const Chain& chain);

// kInvalidArgument when the model has another number of classes than there are labels; both numbers, the shape and the likely
// reason are named. A classifier may have labels for its first classes only: that is a note, unless one alone is missing, which
// usually is the background in front of the others. Empty: nothing to say.
Result<std::string> check_labels(const Chain& chain, const std::vector<std::string>& labels);

// A sentence for each doubt about the answer; none is an error.
std::vector<std::string> answer_notes(const LoadedModel& loaded, const std::vector<Tensor>& outputs);

}  // namespace tideline
