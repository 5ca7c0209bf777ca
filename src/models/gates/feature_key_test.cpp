// Goal: keys of features are as far apart as the features are, in direction and magnitude, and exact ones tell any two apart.
// Method: pairs of random features whose correlation is set, against the angle between them.
#include "models/gates/feature_key.h"

#include <cmath>
#include <limits>
#include <numbers>
#include <random>
#include <vector>

#include <gtest/gtest.h>

namespace tideline {
namespace {

FeatureKey key_of(const std::vector<float>& numbers, bool is_exact = false) {
  const TensorSpec spec{"x", DType::kFloat32, {1, static_cast<std::int64_t>(numbers.size())}};
  const TensorView view{&spec, std::as_bytes(std::span(numbers))};
  return is_exact ? exact_key({&view, 1}) : similar_key({&view, 1});
}

TEST(FeatureKey, DistanceIsTheAngleBetweenTheNumbers) {
  std::mt19937 random(5);
  std::normal_distribution<float> normal;
  for (const double correlation : {1.0, 0.999, 0.99, 0.9, 0.5, 0.0, -1.0}) {
    double sum = 0;
    constexpr int kPairs = 40;
    for (int pair = 0; pair < kPairs; ++pair) {
      std::vector<float> a(4000), b(4000);
      for (std::size_t i = 0; i < a.size(); ++i) {
        a[i] = normal(random);
        b[i] = static_cast<float>(correlation * a[i] + std::sqrt(1 - correlation * correlation) * normal(random));
        // A level that both have in common does not count.
        a[i] += 7;
        b[i] += 7;
      }
      sum += distance(key_of(a), key_of(b));
    }
    EXPECT_NEAR(sum / kPairs, kFeatureKeyBits * std::acos(correlation) / std::numbers::pi, 4) << correlation;
  }
}

TEST(FeatureKey, AChangeOfMagnitudeCountsLikeARotationOfTheSameSize) {
  const auto key_with = [](float gain, float level) { return key_of({level + gain, level - gain, level - gain, level + gain}); };
  EXPECT_EQ(distance(key_with(1, 0), key_with(1.01F, 0)), 1U);
  EXPECT_EQ(distance(key_with(1, 0), key_with(1.1F, 0)), 9U);
  EXPECT_EQ(distance(key_with(1, 0), key_with(1, 0.1F)), 9U);
  EXPECT_EQ(distance(key_with(1, 1000), key_with(10, 1000)), kFeatureKeyBits);
  EXPECT_EQ(distance(key_with(0, 1), key_with(0, 2)), kFeatureKeyBits);
}

TEST(FeatureKey, ExactOnesDifferWithOneBitOfOneNumber) {
  std::vector<float> numbers(1000, 0.5F);
  const FeatureKey before = key_of(numbers, true);
  EXPECT_EQ(before, key_of(numbers, true));
  numbers[700] = std::nextafter(numbers[700], 1.0F);
  EXPECT_GT(distance(before, key_of(numbers, true)), 64u);
  const TensorSpec flat{"x", DType::kFloat32, {1000}};
  const TensorSpec square{"x", DType::kFloat32, {10, 100}};
  const TensorView a{&flat, std::as_bytes(std::span(numbers))};
  const TensorView b{&square, a.bytes};
  EXPECT_NE(exact_key({&a, 1}), exact_key({&b, 1}));
}

TEST(FeatureKey, NothingAndNoNumbersHaveKeysToo) {
  EXPECT_EQ(distance(similar_key({}), similar_key({})), 0u);
  const std::vector<float> none(100, std::nanf(""));
  EXPECT_EQ(distance(key_of(none), key_of(none)), 0u);
}

TEST(FeatureKey, AMaskedNumberDoesNotMakeFeaturesAlike) {
  for (const float mask : {std::nanf(""), -std::numeric_limits<float>::infinity()})
    EXPECT_GT(distance(key_of({mask, 1, 5}), key_of({5, mask, 1})), 64u) << mask;
  for (const float mask : {std::numeric_limits<float>::lowest(), -1e9F, -1e4F, -999.0F, -100.0F})
    EXPECT_GT(distance(key_of({mask, 1, 5}), key_of({mask, 5, 1})), 64u) << mask;
  EXPECT_LT(distance(key_of({9000, 1000, 4000}), key_of({9001, 1000, 4000})), 64u);
}

}  // namespace
}  // namespace tideline
