#include "models/output/same_answer.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "core/base/box_overlap.h"
#include "models/output/box_matches.h"
#include "models/output/boxes.h"
#include "models/output/floats.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

// Noise moves a detector's box by a few percent of its size; a box that has moved sideways by 18 % of its width overlaps less.
constexpr float kSameBoxOverlap = 0.7F;
constexpr std::size_t kTextBoxNumbers = 9;

// A row of six numbers, or the upright bounds of a text box's four corners.
Box box_in_row(std::span<const float> row) {
  if (row.size() != kTextBoxNumbers) return {row[0], row[1], row[2], row[3], row[4], row[5]};
  return {std::min({row[0], row[2], row[4], row[6]}),
          std::min({row[1], row[3], row[5], row[7]}),
          std::max({row[0], row[2], row[4], row[6]}),
          std::max({row[1], row[3], row[5], row[7]}),
          row[8],
          0};
}

// Of each picture of a batch, without the rows that pad it.
std::vector<std::vector<Box>> boxes_by_picture(const TensorView& tensor) {
  const auto floats = Floats::of(tensor);
  const std::vector<std::int64_t>& shape = tensor.spec->shape;
  if (!floats || shape.empty()) return {};
  const std::span<const float> values = floats->values();
  const std::size_t width = shape.back() == kTextBoxNumbers ? kTextBoxNumbers : sizeof(Box) / sizeof(float);
  const std::size_t rows = values.size() / width;
  const std::size_t rows_each = shape.size() == 3 && shape[1] > 0 ? static_cast<std::size_t>(shape[1]) : rows;
  std::vector<std::vector<Box>> pictures;
  for (std::size_t row = 0; row < rows; ++row) {
    const Box box = box_in_row(values.subspan(row * width, width));
    if (box.score == kMissing) continue;
    pictures.resize(row / rows_each + 1);
    pictures.back().push_back(box);
  }
  return pictures;
}

// Intersection over union; 0 between classes.
float same_class_overlap(const Box& a, const Box& b) {
  if (a.label != b.label) return 0;
  if (a.x1 == b.x1 && a.y1 == b.y1 && a.x2 == b.x2 && a.y2 == b.y2) return 1;
  return intersection_over_union(a, b);
}

// Greedy: each box takes the free partner that overlaps it most.
bool are_at_same_positions(const std::vector<Box>& boxes, const std::vector<Box>& others) {
  if (boxes.size() != others.size()) return false;
  std::vector<Box> free = others;
  for (std::size_t i = 0; i < boxes.size(); ++i) {
    std::size_t best = i;
    float most = 0;
    for (std::size_t k = i; k < free.size() && most < 1; ++k)
      if (const float overlap = same_class_overlap(boxes[i], free[k]); overlap > most) {
        most = overlap;
        best = k;
      }
    if (most < kSameBoxOverlap) return false;
    std::swap(free[i], free[best]);
  }
  return true;
}

// The usual criterion of detection benchmarks for the same object.
constexpr float kSameObjectOverlap = 0.5F;

// Greedy: the lists come best first, and each box takes the free partner that overlaps it most.
std::optional<Box> take_partner(const Box& box, std::vector<Box>& free) {
  const auto best = std::ranges::max_element(free, {}, [&](const Box& other) { return same_class_overlap(box, other); });
  if (best == free.end() || same_class_overlap(box, *best) < kSameObjectOverlap) return std::nullopt;
  const Box partner = *best;
  free.erase(best);
  return partner;
}

// Leaves the boxes at the threshold in `boxes`.
std::vector<Box> take_weak_boxes(std::vector<Box>& boxes, const BoxThreshold& threshold) {
  const auto is_below = [&](const Box& box) { return box.score < static_cast<float>(threshold.score); };
  std::vector<Box> weak;
  for (const Box& box : boxes)
    if (is_below(box) && box.score >= static_cast<float>(threshold.weak_score())) weak.push_back(box);
  std::erase_if(boxes, is_below);
  return weak;
}

double difference_in_image(const std::vector<Box>& boxes, std::vector<Box> free, double threshold) {
  float extent = 1;
  for (const std::vector<Box>* list : {&boxes, &std::as_const(free)})
    for (const Box& box : *list)
      extent = std::max({extent, std::abs(box.x1), std::abs(box.y1), std::abs(box.x2), std::abs(box.y2)});
  const auto cutoff = static_cast<float>(threshold);
  float largest = 0;
  for (const Box& box : boxes) {
    const std::optional<Box> partner = take_partner(box, free);
    if (!partner) {
      largest = std::max(largest, box.score - cutoff);
      continue;
    }
    const float shift = std::max({std::abs(box.x1 - partner->x1), std::abs(box.y1 - partner->y1), std::abs(box.x2 - partner->x2),
                                  std::abs(box.y2 - partner->y2)});
    largest = std::max({largest, shift / extent, std::abs(box.score - partner->score)});
  }
  for (const Box& box : free) largest = std::max(largest, box.score - cutoff);
  return static_cast<double>(largest);
}

}  // namespace

bool has_same_boxes(const TensorView& a, const TensorView& b) {
  return std::ranges::equal(boxes_by_picture(a), boxes_by_picture(b), are_at_same_positions);
}

std::optional<double> box_threshold(std::span<const OutputStep> steps) {
  if (steps.empty()) return std::nullopt;
  const OutputKind last = steps.back().kind;
  if (last != OutputKind::kBoxes && last != OutputKind::kNms && last != OutputKind::kTextBoxes) return std::nullopt;
  for (const OutputStep& step : steps)
    if (step.kind == OutputKind::kBoxes || step.kind == OutputKind::kTextBoxes) return step.score;
  return std::nullopt;
}

double box_difference(const TensorView& reference, const TensorView& result, double threshold) {
  std::vector<std::vector<Box>> expected = boxes_by_picture(reference);
  std::vector<std::vector<Box>> found = boxes_by_picture(result);
  // The last images of a batch may have no boxes.
  expected.resize(std::max(expected.size(), found.size()));
  found.resize(expected.size());
  double largest = 0;
  for (std::size_t i = 0; i < expected.size(); ++i)
    largest = std::max(largest, difference_in_image(expected[i], std::move(found[i]), threshold));
  return largest;
}

std::map<std::int64_t, ClassMatches> match_boxes_by_class(const TensorView& reference, const TensorView& result,
                                                          const BoxThreshold& threshold) {
  std::vector<std::vector<Box>> expected = boxes_by_picture(reference), found = boxes_by_picture(result);
  expected.resize(std::max(expected.size(), found.size()));
  found.resize(expected.size());
  std::map<std::int64_t, ClassMatches> classes;
  // `sign` is 1 for a box of the reference, and -1 for one of the result.
  const auto match_with_weak = [&](const Box& box, std::vector<Box>& weak, float sign) {
    ClassMatches& matches = classes[std::llround(box.label)];
    if (const std::optional<Box> partner = take_partner(box, weak))
      matches.crossings.push_back(sign * (partner->score - box.score));
    else
      matches.unmatched.push_back(box.score);
  };
  for (std::size_t i = 0; i < expected.size(); ++i) {
    std::vector<Box> weak_expected = take_weak_boxes(expected[i], threshold), weak_found = take_weak_boxes(found[i], threshold);
    for (const Box& box : expected[i])
      if (take_partner(box, found[i]))
        classes[std::llround(box.label)].matched += 2;
      else
        match_with_weak(box, weak_found, 1);
    for (const Box& box : found[i]) match_with_weak(box, weak_expected, -1);
  }
  return classes;
}

BoxMatches match_boxes(const TensorView& reference, const TensorView& result) {
  BoxMatches sum;
  for (const auto& [label, matches] : match_boxes_by_class(reference, result, {.score = -HUGE_VAL}))
    sum = {sum.boxes + matches.boxes(), sum.matched + matches.matched};
  return sum;
}

}  // namespace tideline
