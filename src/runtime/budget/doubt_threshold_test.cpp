#include "runtime/budget/doubt_threshold.h"

#include <array>
#include <cmath>
#include <random>
#include <vector>

#include <gtest/gtest.h>

namespace tideline::budget {
namespace {

constexpr double kDoubtBudget = 0.03;

// Two classes whose true margin is exponential, and a first stage that sees it through noise.
struct NoisyInputs {
  double mean_margin = 3;
  double noise = 0.4;
  double wild_share = 0;  // of inputs that the first stage gets wrong, and is sure of

  MarginPair next(std::mt19937& random) const {
    const double truth = std::exponential_distribution(1 / mean_margin)(random);
    if (std::bernoulli_distribution(wild_share)(random)) return {truth + 1, -truth};
    const double seen = truth + std::normal_distribution(0.0, noise)(random);
    return {std::abs(seen), seen >= 0 ? truth : -truth};
  }
};

struct CascadeOutcome {
  double loss = 0, passed = 0, checked = 0;
};

class SteeredCascade : public testing::Test {
 protected:
  SteeredCascade() {
    std::vector<MarginPair> sample(100);
    for (MarginPair& pair : sample) pair = NoisyInputs().next(random_);
    doubt_ = DoubtThreshold(resting_doubt(sample, kDoubtBudget), kDoubtBudget, 0.6);
  }

  CascadeOutcome run(const NoisyInputs& inputs, int count) {
    CascadeOutcome outcome;
    for (int i = 0; i < count && !doubt_.saves_nothing(); ++i) {
      const MarginPair pair = inputs.next(random_);
      const bool is_confident = doubt_.is_confident(pair.quick);
      const bool is_checked = is_confident && (doubt_.takes_random_check() || doubt_.takes_extra_check());
      if (is_checked || !is_confident) doubt_.take_pair(pair, is_confident);
      outcome.loss += is_confident && pair.exact < 0 ? 1.0 / count : 0;
      outcome.passed += is_confident ? 0 : 1.0 / count;
      outcome.checked += is_checked ? 1.0 / count : 0;
    }
    return outcome;
  }

  // NOLINTNEXTLINE(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed): a failure must be repeatable
  std::mt19937 random_{2018};
  DoubtThreshold doubt_{{.noise = 1}, kDoubtBudget, 1};
};

TEST_F(SteeredCascade, KeepsTheBudgetAndPassesOnLittleMoreThanTheNoiseHides) {
  const CascadeOutcome outcome = run({}, 50'000);
  EXPECT_LT(outcome.loss, kDoubtBudget);
  // An eighth of the margins is below the noise.
  EXPECT_LT(outcome.passed, 0.15);
  EXPECT_LT(outcome.checked, 0.03);
}

TEST_F(SteeredCascade, PassesAlmostNothingOnWhileFewInputsAreClose) {
  run({.mean_margin = 100}, 500);
  EXPECT_LT(run({.mean_margin = 100}, 2000).passed, 0.01);
}

TEST_F(SteeredCascade, KeepsTheBudgetWhenTheMarginsShrink) {
  run({.mean_margin = 100}, 2000);
  EXPECT_LT(run({.mean_margin = 1}, 1000).loss, kDoubtBudget + 0.01);
  EXPECT_FALSE(doubt_.saves_nothing());
}

TEST_F(SteeredCascade, KeepsTheBudgetWhenTheNoiseGrowsAndRecovers) {
  run({}, 2000);
  EXPECT_LT(run({.noise = 1.5}, 1000).loss, kDoubtBudget + 0.015);
  run({}, 10'000);
  EXPECT_LT(run({}, 2000).passed, 0.15);
}

TEST_F(SteeredCascade, NoticesOtherInputsAlsoAfterALongTimeWithoutDoubt) {
  double loss = 0;
  for (int change = 0; change < 20; ++change) {
    run({.mean_margin = 10}, 20'000);
    loss += run({.mean_margin = 2, .noise = 1}, 200).loss / 20;
  }
  EXPECT_LT(loss, kDoubtBudget + 0.01);
}

TEST_F(SteeredCascade, GivesUpWhenNoMarginCanBeTrusted) {
  run({}, 2000);
  run({.wild_share = 0.2}, 3000);
  EXPECT_TRUE(doubt_.saves_nothing());
}

TEST(MarginPairs, AreOfTheLeastConfidentRowAndNegativeForAnotherClass) {
  const std::array<double, 6> quick{9, 1, 0, -5, -4, -7}, same{9, 1, 0, -6, -4, -9}, other{9, 1, 0, -6, -4, -1};
  EXPECT_EQ(least_margin(quick, 3), 1);
  EXPECT_EQ(margin_pair(quick, same, 3).exact, 2);
  EXPECT_EQ(margin_pair(quick, other, 3).exact, -3);
}

TEST(MarginPairs, ThatAreNoNumbersArePassedOn) {
  const std::array<double, 4> logits{9, 1, std::nan(""), 0};
  DoubtThreshold doubt({.noise = 1}, kDoubtBudget, 1);
  EXPECT_FALSE(doubt.is_confident(least_margin(logits, 2)));
  doubt.take_pair(margin_pair(logits, logits, 2), false);
  EXPECT_TRUE(std::isfinite(doubt.threshold()));
}

}  // namespace
}  // namespace tideline::budget
