// The measures at their ends, against numbers worked out by hand, and how decisions change with the threshold.
#include "models/model/exit_rule.h"

#include <cmath>
#include <limits>
#include <random>

#include <gtest/gtest.h>

namespace tideline {
namespace {

using Answer = std::vector<double>;

std::vector<Answer> random_answers(std::uint32_t seed, std::size_t count) {
  std::mt19937 random(seed);
  std::normal_distribution<float> logit(0, 3);
  std::vector<Answer> answers;
  for (std::size_t i = 0; i < count; ++i) {
    std::vector<float> logits(2 + i % 19);
    for (float& one : logits) one = logit(random);
    answers.push_back(probabilities_of(logits));
  }
  return answers;
}

TEST(ExitRule, MeasuresAreThoseOfTheFormulas) {
  for (const std::size_t classes : {2, 3, 10, 1000}) {
    const Answer equal(classes, 1.0 / static_cast<double>(classes));
    EXPECT_NEAR(normalised_entropy(equal), 1, 1e-12) << classes;
    EXPECT_NEAR(top_margin(equal), 0, 1e-12);
    Answer sure(classes, 0);
    sure.back() = 1;
    EXPECT_EQ(normalised_entropy(sure), 0);
    EXPECT_EQ(top_margin(sure), 1);
    EXPECT_EQ(largest_probability(sure), 1);
    EXPECT_EQ(best_class(sure), classes - 1);
  }
  // (1/2, 1/4, 1/4): 1.5 bits of log2(3).
  const Answer uneven{0.25, 0.5, 0.25};
  EXPECT_NEAR(normalised_entropy(uneven), 1.5 / std::log2(3.0), 1e-12);
  EXPECT_EQ(top_margin(uneven), 0.25);
  EXPECT_EQ(largest_probability(uneven), 0.5);
  EXPECT_EQ(top_margin(Answer{0.5, 0.5}), 0);
}

TEST(ExitRule, LogitsBecomeProbabilities) {
  const Answer answer = probabilities_of(std::vector<float>{0, std::log(2.0F), std::log(5.0F)});
  EXPECT_NEAR(answer[0], 0.125, 1e-7);
  EXPECT_NEAR(answer[1], 0.25, 1e-7);
  EXPECT_NEAR(answer[2], 0.625, 1e-7);
  // As far out as floats go, and moved by any number.
  EXPECT_EQ(probabilities_of(std::vector<float>{3e38F, -3e38F}), (Answer{1, 0}));
  EXPECT_EQ(probabilities_of(std::vector<float>{1, 3}), probabilities_of(std::vector<float>{1001, 1003}));
}

TEST(ExitRule, MoreIsLetOutByAWiderThreshold) {
  const std::vector<Answer> answers = random_answers(7, 500);
  for (const ExitMeasure measure : {ExitMeasure::kEntropy, ExitMeasure::kMargin, ExitMeasure::kProbability}) {
    const bool is_entropy = measure == ExitMeasure::kEntropy;
    std::size_t before = 0;
    for (int step = 0; step <= 20; ++step) {
      const double width = step / 20.0;
      std::size_t left = 0;
      for (const Answer& answer : answers)
        left += may_leave({.measure = measure, .threshold = is_entropy ? width : 1 - width}, answer) ? 1 : 0;
      EXPECT_GE(left, before) << to_string(measure) << " " << width;
      before = left;
    }
    EXPECT_EQ(before, answers.size()) << to_string(measure);
    std::size_t at_the_narrowest = 0;
    for (const Answer& answer : answers)
      at_the_narrowest += may_leave({.measure = measure, .threshold = is_entropy ? 0.0 : 1.0}, answer) ? 1 : 0;
    EXPECT_EQ(at_the_narrowest, 0u) << to_string(measure);
  }
}

TEST(ExitRule, AClassMayHaveAThresholdOfItsOwn) {
  const ExitRule rule{.measure = ExitMeasure::kProbability, .threshold = 0.6, .classes = {{.index = 1, .threshold = 0.9}}};
  EXPECT_TRUE(may_leave(rule, Answer{0.7, 0.2, 0.1}));
  EXPECT_FALSE(may_leave(rule, Answer{0.2, 0.7, 0.1}));
  EXPECT_TRUE(may_leave(rule, Answer{0.05, 0.95, 0}));
}

TEST(ExitRule, WhatIsNoNumberNeverLeaves) {
  const double none = std::numeric_limits<double>::quiet_NaN();
  for (const ExitMeasure measure : {ExitMeasure::kEntropy, ExitMeasure::kMargin, ExitMeasure::kProbability})
    for (const double threshold : {0.0, 1.0}) {
      EXPECT_FALSE(may_leave({.measure = measure, .threshold = threshold}, Answer{none, 1}));
      EXPECT_FALSE(may_leave({.measure = measure, .threshold = threshold}, Answer{}));
    }
  const float infinite = std::numeric_limits<float>::infinity();
  EXPECT_FALSE(may_leave({.threshold = 1}, probabilities_of(std::vector<float>{infinite, 1})));
}

}  // namespace
}  // namespace tideline
