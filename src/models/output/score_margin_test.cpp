// Goal: a lowered threshold adds weak boxes and changes no other. Method: seeded random candidates through both sets of steps.
#include "models/output/score_margin.h"

#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/output/box_rows.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

Result<OutputSection> detector_with(const std::string& keys) {
  const std::string text = "{steps: [boxes: {format: detections, candidates: 30, " + keys + "}, nms: {iou: 0.3, boxes: 12}]}";
  return read_output_section(parse_yaml(text, "model.yaml").value());
}

Tensor through(const std::vector<OutputStep>& steps, std::span<const Box> candidates) {
  Tensor tensor = box_tensor("", candidates);
  for (const OutputStep& step : steps) tensor = std::move(run_output_step(step, std::vector{view(tensor)}).value().front());
  return tensor;
}

TEST(ScoreMargin, IsReadAndReachesNoNode) {
  const std::vector<OutputStep> steps = detector_with("score: 0.5, score_margin: 0.125").value().steps;
  EXPECT_EQ(threshold_of(steps), (BoxThreshold{0.5, 0.125}));
  EXPECT_EQ(write_output_steps(steps), write_output_steps(detector_with("score: 0.5").value().steps));
  EXPECT_EQ(with_weak_boxes(steps), detector_with("score: 0.375").value().steps);
  EXPECT_EQ(threshold_of(detector_with("score: 0.1, score_margin: 0.1").value().steps), (BoxThreshold{0.1, 0.05}));
  for (const std::string bad : {"-0.1", "0.6"})
    EXPECT_THAT(detector_with("score: 0.5, score_margin: " + bad).error().message, testing::HasSubstr("0 to 0.5"));
}

TEST(ScoreMargin, DroppingTheWeakBoxesRestoresTheResult) {
  const std::vector<OutputStep> steps = detector_with("score: 0.7, score_margin: 0.2").value().steps;
  int with_weak = 0;
  for (unsigned seed = 0; seed < 200; ++seed) {
    std::mt19937 random(seed);
    const auto below = [&](unsigned end) { return static_cast<float>(random() % end); };
    std::vector<Box> candidates(random() % 120);
    for (Box& box : candidates) {
      const float x = below(40), y = below(40);
      box = {x, y, x + 10 + below(10), y + 10 + below(10), below(21) / 20, below(3)};
    }
    const Tensor exact = through(steps, candidates);
    Tensor lowered = through(with_weak_boxes(steps), candidates);
    with_weak += lowered.spec.shape != exact.spec.shape ? 1 : 0;
    drop_weak_boxes(0.7, lowered);
    EXPECT_EQ(box_rows(lowered).value(), box_rows(exact).value()) << "seed " << seed;
  }
  EXPECT_GT(with_weak, 20);
}

}  // namespace
}  // namespace tideline
