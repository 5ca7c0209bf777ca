// Whether two answers of a model say the same to its user, though their numbers differ. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "core/tensor/tensor.h"
#include "models/output/output_section.h"

namespace tideline {

// By what two answers are compared.
enum class SameBy : std::uint8_t {
  kNumbers = 0,     // all of them, within a thousandth of the largest
  kBestClass = 1,   // of each row of scores
  kFirstClass = 2,  // of each row of `classes` classes, which stand in the second tensor
  kBoxes = 3,       // each box has a partner of its class at the same position: intersection over union of 0.7 or more
};
// Whether results are classes, which do not depend on positions in the frame.
constexpr bool is_classification(SameBy by) { return by == SameBy::kBestClass || by == SameBy::kFirstClass; }

struct SameRule {
  SameBy by = SameBy::kNumbers;
  std::uint32_t classes = 1;
  bool operator==(const SameRule&) const = default;
};

// For the answers of a model whose ops make `made` and whose output section has these steps.
SameRule same_rule(std::span<const OutputStep> steps, std::span<const TensorSpec> answer);

// False for answers of which one has not what the rule looks at.
bool says_the_same(const SameRule& rule, std::span<const TensorView> a, std::span<const TensorView> b);

// The score below which these steps drop a box; nothing when their result is not a list of boxes.
std::optional<double> box_threshold(std::span<const OutputStep> steps);

// How far two lists of boxes are apart, whatever their order and length; the largest of:
// - for boxes of one class that overlap by half or more, the difference of their scores, and that of their corners over the
// largest
//   coordinate of either list;
// - for a box without a partner, its score above `threshold`: the least that the score must have changed by.
double box_difference(const TensorView& reference, const TensorView& result, double threshold);

}  // namespace tideline
