// How many boxes two results of a detector share, by the pairing rule of box_difference() (same_answer.h). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "core/tensor/tensor.h"

namespace tideline {

// Both count the boxes of both lists.
struct BoxMatches {
  std::size_t boxes = 0;
  std::size_t matched = 0;
};
BoxMatches match_boxes(const TensorView& reference, const TensorView& result);
// Without the unmatched boxes below `sure_score`.
std::map<std::int64_t, BoxMatches> match_boxes_by_class(const TensorView& reference, const TensorView& result, double sure_score);

// Whether each box has a partner of its class at the same position: an intersection over union of 0.7 or more.
bool has_same_boxes(const TensorView& a, const TensorView& b);

}  // namespace tideline
