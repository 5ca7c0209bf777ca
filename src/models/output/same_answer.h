// How far two lists of boxes are apart; agreement.h compares results of any type. Pure; thread-safe.
#pragma once

#include <optional>
#include <span>

#include "core/tensor/tensor.h"
#include "models/output/output_section.h"

namespace tideline {

// The score below which these steps drop a box; nothing when their result is not a list of boxes.
std::optional<double> box_threshold(std::span<const OutputStep> steps);

// How far two lists of boxes are apart, whatever their order and length; the largest of:
// - for boxes of one class that overlap by half or more, the difference of their scores, and that of their corners over the
// largest
//   coordinate of either list;
// - for a box without a partner, its score above `threshold`: the least that the score must have changed by.
double box_difference(const TensorView& reference, const TensorView& result, double threshold);

}  // namespace tideline
