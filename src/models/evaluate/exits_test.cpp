// Goal: samples leave by the rule. Method: answers drawn here, and BranchyNet's rule in code of its own.
#include "models/evaluate/exits.h"

#include <cmath>
#include <random>

#include <gtest/gtest.h>

namespace tideline::train {
namespace {

constexpr std::size_t kDrawn = 400, kOfDrawn = 5;

std::vector<float> drawn(unsigned seed, float width, const std::vector<std::int32_t>& labels) {
  std::mt19937 random(seed);
  std::normal_distribution<float> normal(0, width);
  std::vector<float> all(kDrawn * kOfDrawn);
  for (float& number : all) number = normal(random);
  for (std::size_t i = 0; i < kDrawn; ++i) all[i * kOfDrawn + static_cast<std::size_t>(labels[i])] += width;
  return all;
}

TEST(Exits, LeaveAsBranchyNetSaysIt) {
  std::vector<std::int32_t> labels;
  for (std::size_t i = 0; i < kDrawn; ++i) labels.push_back(static_cast<std::int32_t>(i * i % kOfDrawn));
  const std::vector<ExitAnswers> outputs{{"exit1", kOfDrawn, drawn(1, 1.5F, labels)},
                                         {"exit2", kOfDrawn, drawn(2, 2.5F, labels)},
                                         {"answer", kOfDrawn, drawn(3, 4, labels)}};
  double before = -1;
  for (const double threshold : {0.0, 0.1, 0.4, 0.7, 1.0}) {
    std::vector<std::size_t> left(3, 0), right(3, 0);
    for (std::size_t i = 0; i < kDrawn; ++i) {
      for (std::size_t exit = 0; exit < 3; ++exit) {
        const float* const z = outputs[exit].logits.data() + i * kOfDrawn;
        double sum = 0, entropy = 0;
        std::size_t best = 0;
        for (std::size_t c = 0; c < kOfDrawn; ++c) {
          sum += std::exp(static_cast<double>(z[c]));
          if (z[c] > z[best]) best = c;
        }
        for (std::size_t c = 0; c < kOfDrawn; ++c) entropy -= std::exp(z[c]) / sum * (z[c] - std::log(sum));
        if (exit < 2 && entropy / std::log(static_cast<double>(kOfDrawn)) > threshold) continue;
        ++left[exit];
        if (static_cast<std::int32_t>(best) == labels[i]) ++right[exit];
        break;
      }
    }
    const std::vector<ExitRule> rules(2, {.threshold = threshold});
    const Leaving leaving = leave(outputs, labels, rules);
    for (std::size_t exit = 0; exit < 3; ++exit) {
      EXPECT_DOUBLE_EQ(leaving.left[exit].value, static_cast<double>(left[exit]) / kDrawn) << threshold;
      if (left[exit] > 0) {
        EXPECT_DOUBLE_EQ(leaving.accuracies[exit].value, static_cast<double>(right[exit]) / static_cast<double>(left[exit]));
      }
    }
    EXPECT_DOUBLE_EQ(leaving.accuracy.value, static_cast<double>(right[0] + right[1] + right[2]) / kDrawn);
    EXPECT_GE(leaving.left[0].value, before);
    before = leaving.left[0].value;
  }
  EXPECT_EQ(before, 1);
}

// Agresti and Coull's example of 9 in 10, and the ends.
TEST(Exits, IntervalsAreWilsons) {
  const Share share = share_of(9, 10);
  EXPECT_NEAR(share.low, 0.5958, 1e-4);
  EXPECT_NEAR(share.high, 0.9821, 1e-4);
  EXPECT_EQ(share_of(0, 20).low, 0);
  EXPECT_NEAR(share_of(0, 20).high, 0.1611, 1e-4);
  EXPECT_EQ(share_of(20, 20).high, 1);
  EXPECT_EQ(share_of(0, 0).high, 1);
}

}  // namespace
}  // namespace tideline::train
