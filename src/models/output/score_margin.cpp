#include "models/output/score_margin.h"

#include <algorithm>

#include "models/output/box_rows.h"
#include "models/output/same_answer.h"

namespace tideline {

BoxThreshold BoxThreshold::with_margin(double wanted) const { return {score, std::min(wanted, score / 2)}; }

std::optional<BoxThreshold> threshold_of(std::span<const OutputStep> steps) {
  const std::optional<double> score = box_threshold(steps);
  if (!score) return std::nullopt;
  return BoxThreshold{*score}.with_margin(std::ranges::max(steps, {}, &OutputStep::score_margin).score_margin);
}

std::vector<OutputStep> with_weak_boxes(std::vector<OutputStep> steps) {
  for (OutputStep& step : steps) {
    step.score = BoxThreshold{step.score}.with_margin(step.score_margin).weak_score();
    step.score_margin = 0;
  }
  return steps;
}

void drop_weak_boxes(double score, Tensor& boxes) {
  std::optional<std::vector<Box>> rows = box_rows(boxes);
  if (rows && std::erase_if(*rows, [&](const Box& box) { return box.score < static_cast<float>(score); }) > 0)
    boxes = box_tensor(boxes.spec.name, *rows);
}

}  // namespace tideline
