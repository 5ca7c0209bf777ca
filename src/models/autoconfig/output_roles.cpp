#include "models/autoconfig/output_roles.h"

#include <algorithm>

#include "models/output/floats.h"

namespace tideline {
namespace {

bool is_matrix(const Numbers& output) { return output.rank() == 2 || (output.rank() == 3 && output.spec.shape[0] == 1); }

// Whether its shape begins like that of `first` without the last dimension.
bool is_per_box(const Numbers& output, const Numbers& first) {
  return output.rank() + 1 >= first.rank() &&
         std::equal(first.spec.shape.begin(), first.spec.shape.end() - 1, output.spec.shape.begin());
}

bool is_one_per_box(const Numbers& output, const Numbers& first) {
  // Beside a single box, a count has this shape too.
  return is_matrix(first) && is_per_box(output, first) && !(first.dim(1) == 1 && output.is_named({"num", "count"})) &&
         (output.rank() < first.rank() || (output.rank() == first.rank() && output.dim(0) == 1));
}

bool is_named_scores(const Numbers& output) { return output.is_named({"score", "conf", "prob"}); }
bool is_named_classes(const Numbers& output) { return output.is_named({"class", "label"}) && !is_named_scores(output); }

// A name decides between outputs of one shape.
bool has_best_name(const Numbers& output, bool (*is_named)(const Numbers&), const Numbers& first, const TrialOutputs& trial) {
  return is_named(output) || std::ranges::none_of(trial.outputs, [&](const Numbers& other) {
           return is_one_per_box(other, first) && is_named(other);
         });
}

bool holds_class_ids(const Numbers& output, const Numbers& first, const TrialOutputs& trial) {
  if (!is_one_per_box(output, first) || !output.has_whole_values()) return false;
  if (is_whole(output.spec.dtype) && !output.is_named({"ind", "idx", "batch"})) return true;
  return !is_named_scores(output) && has_best_name(output, is_named_classes, first, trial);
}

bool holds_scores(const Numbers& output, const Numbers& first) {
  return is_one_per_box(output, first) && !is_whole(output.spec.dtype) &&
         !(is_named_classes(output) && output.has_whole_values()) &&
         std::ranges::none_of(output.values, [](float value) { return value >= 2; });
}

bool holds_class_scores(const Numbers& output, const Numbers& first) {
  if (first.rank() != 3 || output.rank() != 3 || !is_per_box(output, first) || output.values.empty()) return false;
  // With four classes, the boxes have the same shape.
  return output.dim(0) != 4 || !(output.is_named({"box", "loc", "dets"}) || first.is_named({"logit", "score", "conf"}));
}

bool holds_masks(const Numbers& output, const Numbers& first, const TrialOutputs& trial) {
  if (!is_per_box(output, first)) return false;
  if (output.rank() > first.rank() || output.is_named({"mask", "landm", "kps", "kpt", "keypoint"})) return true;
  // The scores [n, k] of key points [n, k, 2].
  return output.rank() == first.rank() && std::ranges::any_of(trial.outputs, [&](const Numbers& points) {
           return points.rank() == output.rank() + 1 && points.dim(0) == 2 && is_per_box(output, points);
         });
}

// One value for each box may be its score, which must not stay unread.
bool holds_image_values(const Numbers& output, const Numbers& first) {
  constexpr std::int64_t kListColumnsMax = 7;
  const std::int64_t length = std::ssize(output.values);
  const std::int64_t boxes = first.dim(0) <= kListColumnsMax ? first.dim(1) : std::max(first.dim(0), first.dim(1));
  return (output.rank() == 1 || output.rank() == 2) && output.dim(0) == length && length != boxes;
}

}  // namespace

bool has_role(const Numbers& output, OutputRole role, const Numbers& first, const TrialOutputs& trial) {
  using enum OutputRole;
  switch (role) {
    case kCoordinates: return (output.rank() == 2 || output.rank() == 3) && output.dim(0) == 4;
    case kRowsOf5: return is_matrix(output) && output.dim(0) == 5;
    case kRowsOf6: return is_matrix(output) && output.dim(0) == 6;
    case kRowsOf7: return is_matrix(output) && output.dim(0) == 7;
    case kCaffeRows: return output.rank() == 4 && output.dim(3) == 1 && output.dim(2) == 1 && output.dim(0) == 7;
    case kRows: return is_matrix(output) && output.dim(0) >= 5;
    case kColumns: return is_matrix(output) && output.dim(1) >= 5 && output.dim(1) < output.dim(0);
    case kGrid: return (output.rank() == 4 || output.rank() == 5) && !output.values.empty();
    case kScores: return holds_scores(output, first);
    case kClassIds: return holds_class_ids(output, first, trial);
    case kClassScores: return holds_class_scores(output, first);
    case kCount: return !output.values.empty() && output.values.size() <= 2 && output.has_whole_values();
    case kMasks: return holds_masks(output, first, trial);
    case kPerBox: return is_per_box(output, first);
    case kAuxiliaryHead: return output.spec.shape == first.spec.shape;
    case kImageValues: return holds_image_values(output, first);
    case kFeatures: {
      const DeclaredOutput* const declared = trial.clues.output(output.spec.name);
      return declared != nullptr && declared->has_features();
    }
    case kDetrState:
      return first.spec.name == "pred_boxes" && output.spec.name != "logits" && trial.clues.output("logits") != nullptr;
    case kTensorflowExtra: return output.is_named({"detection"});
  }
  return false;
}

}  // namespace tideline
