// Goal: each type of result is compared by its meaning, and intervals hold what they claim. Method: results written here, values
// worked out by hand, and the coverage of intervals over seeded draws.
#include "models/output/agreement.h"

#include <cmath>
#include <random>

#include <gtest/gtest.h>

namespace tideline {
namespace {

template <class Number>
Tensor tensor_of(const std::vector<Number>& numbers, std::vector<std::int64_t> shape = {}) {
  if (shape.empty()) shape = {1, std::ssize(numbers)};
  return {{"y", std::is_same_v<Number, float> ? DType::kFloat32 : DType::kInt64, std::move(shape)},
          Buffer::copy_of(std::as_bytes(std::span(numbers)))};
}
Tensor floats(const std::vector<float>& numbers, std::vector<std::int64_t> shape = {}) {
  return tensor_of(numbers, std::move(shape));
}
Tensor labels(const std::vector<std::int64_t>& numbers) { return tensor_of(numbers); }

ResultPart part_of(ResultType type) { return {.name = "y", .type = type}; }

bool is_same(const ResultParts& parts, const Tensor& a, const Tensor& b) {
  return says_the_same(parts, std::vector{view(a)}, std::vector{view(b)});
}
void add_pair(Agreement& agreement, const Tensor& a, const Tensor& b) {
  agreement.add(std::vector{view(a)}, std::vector{view(b)});
}
double agreement_of(ResultType type, const Tensor& a, const Tensor& b) {
  Agreement agreement(part_of(type));
  add_pair(agreement, a, b);
  return agreement.estimate().value;
}

TEST(Agreement, TheTypeDecidesAndNotTheShape) {
  const Tensor calm = floats({3, 4}), loud = floats({6, 8}), turned = floats({4, 3});
  EXPECT_TRUE(is_same({part_of(ResultType::kClasses)}, calm, loud));
  EXPECT_FALSE(is_same({part_of(ResultType::kClasses)}, calm, turned));
  EXPECT_TRUE(is_same({part_of(ResultType::kEmbeddings)}, calm, loud));
  EXPECT_DOUBLE_EQ(agreement_of(ResultType::kEmbeddings, calm, turned), 24.0 / 25);
  EXPECT_FALSE(is_same({}, calm, loud));
  EXPECT_DOUBLE_EQ(agreement_of(ResultType::kValues, loud, calm), 0.5);
  for (const ResultType type : {ResultType::kValues, ResultType::kClasses, ResultType::kEmbeddings})
    EXPECT_EQ(agreement_of(type, calm, floats({NAN, NAN})), 0) << to_string(type);
}

TEST(Agreement, ALargeValueDoesNotHideANamedOne) {
  const ResultPart wear{.name = "wear", .value = ValueSection{.name = "wear", .above = 30}};
  EXPECT_TRUE(is_same({}, floats({7, 90000}), floats({70, 90000})));
  EXPECT_FALSE(is_same({wear}, floats({7, 90000}), floats({70, 90000})));
  EXPECT_TRUE(is_same({wear}, floats({7, 90000}), floats({7.001F, 90000})));
  EXPECT_FALSE(is_same({wear}, floats({29.999F, 0}), floats({30.001F, 0}))) << "one of them raises the alert";
}

TEST(Agreement, MasksCountTheirObjectsAndTextItsEdits) {
  EXPECT_DOUBLE_EQ(agreement_of(ResultType::kMasks, labels({0, 0, 0, 0, 1, 1, 2}), labels({0, 0, 0, 0, 0, 1, 2})), 0.75);
  // Two classes for 2 x 2 pixels; the second pixel changes to the background.
  EXPECT_DOUBLE_EQ(agreement_of(ResultType::kMasks, floats({0.1F, 0.2F, 0.9F, 0.7F, 0.9F, 0.8F, 0.1F, 0.3F}, {1, 2, 2, 2}),
                                floats({0.1F, 0.6F, 0.9F, 0.7F, 0.9F, 0.4F, 0.1F, 0.3F}, {1, 2, 2, 2})),
                   0.5);
  EXPECT_DOUBLE_EQ(agreement_of(ResultType::kText, labels({1, 2, 3, 4}), labels({2, 3, 5})), 0.5);
}

TEST(Agreement, ANodeComparesByTheSameRule) {
  for (const SameRule rule : {SameRule{SameBy::kBestClass},
                              {SameBy::kBoxes},
                              {SameBy::kMasks},
                              {SameBy::kEmbeddings},
                              {SameBy::kText},
                              {SameBy::kFirstClass, 5}})
    EXPECT_EQ(same_rule(parts_of(rule, rule.classes > 1 ? 2 : 1)), rule);
  EXPECT_EQ(same_rule({part_of(ResultType::kClasses), part_of(ResultType::kValues)}), SameRule());
}

TEST(Agreement, IntervalsCoverTheTrueValue) {
  EXPECT_NEAR(estimate_share(1, 10).low, 0.7225, 1e-4);
  constexpr int kDraws = 400, kSamples = 10;
  std::mt19937 random(1);
  std::normal_distribution<float> noise(0, 0.1F);
  std::bernoulli_distribution is_misread(0.3);
  int values_covered = 0, texts_covered = 0;
  for (int draw = 0; draw < kDraws; ++draw) {
    Agreement values(part_of(ResultType::kValues)), texts(part_of(ResultType::kText));
    for (int i = 0; i < kSamples; ++i) {
      add_pair(values, floats({1, 1, 1}), floats({1 + noise(random), 1 + noise(random), 1 + noise(random)}));
      // The characters of one line fail together.
      add_pair(texts, labels({1, 1, 1, 1, 1, 1}), labels(std::vector<std::int64_t>(6, is_misread(random) ? 2 : 1)));
    }
    values_covered += values.estimate().low <= 0.9 && values.estimate().high >= 0.9 ? 1 : 0;
    texts_covered += texts.estimate().low <= 0.7 && texts.estimate().high >= 0.7 ? 1 : 0;
  }
  EXPECT_NEAR(values_covered, 0.95 * kDraws, 0.045 * kDraws);
  EXPECT_NEAR(texts_covered, 0.95 * kDraws, 0.045 * kDraws);
}

}  // namespace
}  // namespace tideline
