// How many boxes two results of a detector share, by the pairing rule of box_difference() (same_answer.h). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/output/score_margin.h"

namespace tideline {

// Both count the boxes of both lists.
struct BoxMatches {
  std::size_t boxes = 0;
  std::size_t matched = 0;
};
BoxMatches match_boxes(const TensorView& reference, const TensorView& result);

// What has become of one class's boxes at the threshold, in both lists.
struct ClassMatches {
  std::size_t matched = 0;       // they have a partner at the threshold
  std::vector<float> crossings;  // of each whose partner is a weak box: the result's score less the reference's
  std::vector<float> unmatched;  // the scores of the others
  std::size_t boxes() const { return matched + crossings.size() + unmatched.size(); }
};
std::map<std::int64_t, ClassMatches> match_boxes_by_class(const TensorView& reference, const TensorView& result,
                                                          const BoxThreshold& threshold);

// Whether each box has a partner of its class at the same position: an intersection over union of 0.7 or more.
bool has_same_boxes(const TensorView& a, const TensorView& b);

}  // namespace tideline
