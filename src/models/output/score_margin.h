// The `score_margin` of a detector (docs/guides/less-work.md). A weak box has a score below the threshold by at most the margin.
// It lets a box of another result agree, and never reaches a user. Pure; thread-safe.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/output/output_section.h"

namespace tideline {

// What `init` writes.
inline constexpr double kUsualScoreMargin = 0.1;

struct BoxThreshold {
  double score = 0;
  double margin = 0;
  bool operator==(const BoxThreshold&) const = default;

  // The margin is at most half of the score, because boxes far below the threshold are everywhere.
  BoxThreshold with_margin(double wanted) const;
  double weak_score() const { return score - margin; }
};

// Nothing if the result of these steps is not a list of boxes.
std::optional<BoxThreshold> threshold_of(std::span<const OutputStep> steps);

// Steps that also return the weak boxes. Suppression and the limits on rows prefer higher scores, so the other boxes stay the
// same. Any release runs them.
std::vector<OutputStep> with_weak_boxes(std::vector<OutputStep> steps);

// Removes the rows below `score` from the float32[n,6] of one image. Any other tensor stays as it is.
void drop_weak_boxes(double score, Tensor& boxes);

}  // namespace tideline
