// The weights that the written graph computes. Gradients are checked in tests/agree.
#include "research/compress/structured/hash.h"

#include <cmath>
#include <numeric>

#include <gmock/gmock.h>

#include "research/compress/structured/method_fixture.h"

namespace tideline::compression::test {
namespace {

TEST(Hash, StoresOnlyTheBuckets) {
  MethodBench bench = two_dense_layers(200, 120);
  const Candidate made = bench.compress(hash_method(), {.numbers = {{"ratio", 16}}, .texts = {}}).value();
  EXPECT_EQ(stored_floats(parse_onnx(made.onnx).value(), "wide.weight.buckets").size(), 1500U);
  EXPECT_LT(made.onnx.size(), bench.original.size() - std::size_t{4} * (24000 - 1500) + 600);
  EXPECT_THAT(bench.trainer.trainable,
              testing::UnorderedElementsAre("wide.weight.buckets", "wide.bias", "last.weight", "last.bias"));
  ASSERT_EQ(made.kept.size(), 1U);
  EXPECT_EQ(made.kept[0].name, "last");
}

TEST(Hash, TheGraphComputesTheWeightsThatWereTrained) {
  MethodBench bench({1, 16, 4, 4}, [](zoo::OnnxBuilder& b, const zoo::Value& x) {
    return b.matmul("dense", b.flatten("flat", b.conv("conv", x, {.channels = 33, .kernel = {3, 3}})), 701);
  });
  const std::vector<Sample> input = bench.random_samples(1, 1);
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    const Candidate made = bench.compress(hash_method(), {}, seed).value();
    for (const char* weight : {"conv.weight", "dense.weight"})
      EXPECT_TRUE(bench.observe(made.onnx, weight, input) == bench.observe(bench.trainer.student, weight, input)) << seed;
    EXPECT_TRUE(bench.compress(hash_method(), {}, seed).value().onnx == made.onnx);
  }
}

// With bucket k holding k + 1, a weight shows its bucket and its sign.
TEST(Hash, BucketsAndSignsAreUniformAndIndependent) {
  constexpr std::size_t kWeights = 64000, kBuckets = 8000;
  MethodBench bench = two_dense_layers(256, 250);
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    SCOPED_TRACE(seed);
    onnx::ModelProto model = parse_onnx(bench.compress(hash_method(), {}, seed).value().onnx).value();
    std::vector<float> numbers(kBuckets);
    std::iota(numbers.begin(), numbers.end(), 1.0F);
    set_floats(*model.mutable_graph(), "wide.weight.buckets", {kBuckets}, numbers);
    const std::vector<float> weights = bench.observe(model.SerializeAsString(), "wide.weight", bench.random_samples(1, 1));
    ASSERT_EQ(weights.size(), kWeights);
    std::vector<double> counts(kBuckets), signs(kBuckets);
    for (const float weight : weights) {
      ++counts.at(static_cast<std::size_t>(std::abs(weight)) - 1);
      signs.at(static_cast<std::size_t>(std::abs(weight)) - 1) += weight > 0 ? 1 : -1;
    }
    // For random draws both variances equal the mean count, 8.
    double count_variance = 0, sign_variance = 0;
    for (std::size_t k = 0; k < kBuckets; ++k) {
      count_variance += (counts[k] - 8) * (counts[k] - 8) / kBuckets;
      sign_variance += signs[k] * signs[k] / kBuckets;
    }
    EXPECT_NEAR(count_variance, 8, 0.8);
    EXPECT_NEAR(sign_variance, 8, 0.8);
  }
}

// A projection on an eighth of the dimensions, at the same norm, has the cosine 1 / sqrt(8).
TEST(Hash, StartsFromTheTrainedWeights) {
  MethodBench bench = two_dense_layers(256, 250);
  const std::vector<float> weights =
      bench.observe(bench.compress(hash_method()).value().onnx, "wide.weight", bench.random_samples(1, 1));
  EXPECT_NEAR(relative_error(weights, stored_floats(bench.model, "wide.weight")), 2 - 2 / std::sqrt(8), 0.03);
}

}  // namespace
}  // namespace tideline::compression::test
