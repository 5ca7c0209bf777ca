// Goal: the detector computes what Adams and MacKay define. Method: the probability of each length of the current state by
// summing over every way to divide a short series into states, with the evidence of each state in closed form; and series made
// here, whose jumps are known.
#include "net/health/change_points.h"

#include <cmath>
#include <numbers>
#include <random>

#include <gtest/gtest.h>

namespace tideline {
namespace {

// log p(values) of one state: the normal-gamma model with its parameters integrated out.
double evidence(const std::vector<double>& values, const ChangePointPrior& prior) {
  const auto n = static_cast<double>(values.size());
  if (values.empty()) return 0;
  double mean = 0;
  for (const double value : values) mean += value / n;
  double spread = 0;
  for (const double value : values) spread += (value - mean) * (value - mean);
  const double rate0 = prior.deviation * prior.deviation;
  const double weight = prior.weight + n;
  const double shape = 1 + n / 2;
  const double rate = rate0 + spread / 2 + prior.weight * n * (mean - prior.mean) * (mean - prior.mean) / (2 * weight);
  return std::lgamma(shape) - std::lgamma(1.0) + std::log(rate0) - shape * std::log(rate) +
         0.5 * (std::log(prior.weight) - std::log(weight)) - n / 2 * std::log(2 * std::numbers::pi);
}

TEST(ChangePoints, LengthsAreThoseOfAllDivisionsTogether) {
  std::mt19937_64 random(5);
  std::normal_distribution<double> noise;
  for (int round = 0; round < 20; ++round) {
    const ChangePointPrior prior{.change = 0.05 + 0.02 * round, .mean = 0.5, .weight = 0.5, .deviation = 0.3};
    ChangePoints points(prior);
    std::vector<double> series;
    for (std::size_t n = 1; n <= 9; ++n) {
      series.push_back((n > 5 ? 2.0 : 0.0) + 0.3 * noise(random));
      points.add(series.back());
      // Bit i: a state ends behind value i; the last bit says so of the latest value.
      std::vector<double> expected(n + 1);
      double sum = 0;
      for (std::uint32_t ends = 0; ends < (1U << n); ++ends) {
        double log = 0;
        std::vector<double> state;
        for (std::size_t i = 0; i < n; ++i) {
          state.push_back(series[i]);
          const bool is_end = (ends >> i & 1U) != 0;
          log += std::log(is_end ? prior.change : 1 - prior.change);
          if (!is_end) continue;
          log += evidence(state, prior);
          state.clear();
        }
        const double probability = std::exp(log + evidence(state, prior));
        expected[state.size()] += probability;
        sum += probability;
      }
      const std::vector<double> lengths = points.lengths();
      ASSERT_EQ(lengths.size(), expected.size());
      for (std::size_t i = 0; i <= n; ++i) ASSERT_NEAR(lengths[i], expected[i] / sum, 1e-9) << round << " " << n << " " << i;
    }
  }
}

TEST(ChangePoints, TheLevelFollowsJumpsAndNotTheNoise) {
  std::mt19937_64 random(6);
  std::normal_distribution<double> noise;
  ChangePoints points;
  double farthest = 0;
  for (int state = 0; state < 20; ++state) {
    const double level = state % 2 == 0 ? 0.0 : -2.0;
    for (int i = 0; i < 60; ++i) {
      points.add(level + 0.15 * noise(random));
      if (i >= 10) farthest = std::max(farthest, std::abs(points.level() - level));
    }
    EXPECT_GE(points.length(), 50U);
    EXPECT_LE(points.length(), 64U);
  }
  EXPECT_LT(farthest, 0.2);  // one value in 200 is as far as 0.42
}

TEST(ChangePoints, BeginsWithThePriorAndSurvivesWhatIsFarAway) {
  ChangePoints points({.mean = 3});
  EXPECT_EQ(points.level(), 3);
  for (const double value : {1e300, -1e300, 0.0, 0.0}) points.add(value);
  EXPECT_NEAR(points.level(), 0, 0.1);
}

}  // namespace
}  // namespace tideline
