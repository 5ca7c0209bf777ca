// Goal: the factors are the best of their rank, keep the error bound, and are used only where they save.
#include "research/compress/svd/svd.h"

#include <gmock/gmock.h>

#include "models/compress/algebra/patches.h"
#include "models/compress/algebra/test_task.h"

namespace tideline::compression {
namespace {

using testing::HasSubstr;

// Built from two cosine bases, so its singular values are known without a decomposition: 1, decay, decay^2 and so on.
Matrix with_singular_values(std::size_t rows, std::size_t columns, double decay) {
  const auto basis = [](std::size_t k, std::size_t i, std::size_t n) {
    return std::sqrt((k == 0 ? 1.0 : 2.0) / double(n)) * std::cos(M_PI * (double(i) + 0.5) * double(k) / double(n));
  };
  Matrix matrix = Matrix::zeros(rows, columns);
  for (std::size_t k = 0; k < std::min(rows, columns); ++k)
    for (std::size_t r = 0; r < rows; ++r)
      for (std::size_t c = 0; c < columns; ++c)
        matrix(r, c) += static_cast<float>(std::pow(decay, k) * basis(k, r, rows) * basis(k, c, columns));
  return matrix;
}

void give_singular_values(TestNetwork& network, double decay) {
  const Layer layer = find_layers(network.graph()).found.back();
  set_weight_rows(network.graph(), layer, with_singular_values(layer.outputs(), layer.fan_in(), decay).values);
}

TEST(Svd, TheErrorIsThatOfEckartAndYoungAtTheLowestRankWithinTheBound) {
  for (const auto& [outputs, inputs] : {std::pair{40, 90}, std::pair{90, 40}}) {
    TestNetwork network({1, inputs});
    network.dense("x", "y", outputs, inputs);
    give_singular_values(network, 0.8);
    TestTask test(network, 1);
    const auto discarded = [](std::size_t rank) { return (std::pow(0.64, rank) - std::pow(0.64, 40)) / (1 - 0.64); };
    for (const double bound : {0.02, 0.1, 0.5}) {
      const Candidate made = must(test.compress(svd_method(), {{{"error", bound}}, {{"of", "weights"}}}));
      const onnx::ModelProto model = must(parse_onnx(made.onnx));
      const std::vector<Layer> factors = find_layers(model.graph()).found;
      ASSERT_EQ(factors.size(), 2U);
      const Matrix product = multiply(weight_matrix(model.graph(), factors[1]), weight_matrix(model.graph(), factors[0]));
      const double error = relative_error(product.values, with_singular_values(outputs, inputs, 0.8).values);
      const std::size_t rank = factors[0].outputs();
      EXPECT_NEAR(error, std::sqrt(discarded(rank) / discarded(0)), 1e-5);
      EXPECT_LE(error, bound);
      EXPECT_GT(std::sqrt(discarded(rank - 1) / discarded(0)), bound);
      EXPECT_LT(factors[0].weights() + factors[1].weights(), outputs * inputs);
      EXPECT_LT(made.onnx.size(), test.bytes.size());
    }
  }
}

TEST(Svd, EveryFormOfLayerKeepsTheBoundOnItsOutputs) {
  std::vector<TestNetwork> networks;
  onnx::NodeProto& strided = networks.emplace_back(Dims{1, 8, 9, 9}).conv("x", "y", {32, 8, 3, 3});
  set_attribute(strided, "strides", Dims{2, 2});
  networks.emplace_back(Dims{1, 24, 6, 6}).conv("x", "y", {96, 24, 1, 1});
  networks.emplace_back(Dims{8, 60}, 9).dense("x", "y", 40, 60);
  for (const char* type : {"MatMul", "Gemm"}) {
    TestNetwork& network = networks.emplace_back(type[0] == 'M' ? Dims{1, 8, 60} : Dims{8, 60});
    network.op(type, {"x", network.weights("y.w", {60, 40})}, "y");
  }
  for (TestNetwork& network : networks) {
    give_singular_values(network, 0.6);
    TestTask test(network);
    const Candidate made = must(test.compress(svd_method(), {{{"error", 0.1}}}));
    EXPECT_EQ(made.changed_layers, 1U);
    EXPECT_LT(made.onnx.size(), test.bytes.size() / 2);
    EXPECT_LE(test.error(made), 0.1) << network.graph().node(0).DebugString();
    EXPECT_EQ(made.onnx, must(test.compress(svd_method(), {{{"error", 0.1}}})).onnx);
  }
}

// The second layer's weights have full rank, but its inputs vary in three directions around a mean outside them.
TEST(Svd, OutputsRevealARankThatWeightsHide) {
  TestNetwork network({64, 3});
  network.dense("x", "wide", 50, 3);
  network.dense("wide", "y", 50, 50);
  TestTask test(network);
  const Candidate made = must(test.compress(svd_method(), {{{"error", 0.05}}}));
  EXPECT_EQ(weight_shape(made, "y.w"), (Dims{3, 50}));
  EXPECT_LT(test.error(made), 1e-3);
  EXPECT_THAT(reason_kept(made, "wide"), HasSubstr("save too little"));
  EXPECT_EQ(test.compress(svd_method(), {{{"error", 0.05}}, {{"of", "weights"}}}).error().code, ErrorCode::kUnsupported);
}

// One output has nearly all of the variance, but the next layer may need the others as much.
TEST(Svd, ALargeChannelDoesNotPassForALowRank) {
  TestNetwork network({64, 50});
  network.dense("x", "y", 50, 50);
  std::vector<float> weights = normal_values(2500, 1);
  for (std::size_t i = 0; i < 50; ++i) weights[i] *= 300;
  set_floats(network.graph(), "y.w", {50, 50}, weights);
  EXPECT_FALSE(TestTask(network).compress(svd_method(), {{{"error", 0.1}}}));
}

TEST(Svd, TooFewSamplesDoNotPassForALowRank) {
  TestNetwork network({1, 100});
  network.dense("x", "y", 100, 100);
  TestTask test(network, 5);
  EXPECT_EQ(test.compress(svd_method(), {{{"error", 0.1}}}).error().code, ErrorCode::kUnsupported);
}

TEST(Svd, NamesGroupedLayersRetrainsOnRequestAndStops) {
  TestNetwork network({1, 16, 6, 6});
  network.conv("x", "grouped", {16, 8, 3, 3}, 2);
  network.conv("grouped", "y", {32, 16, 3, 3});
  give_singular_values(network, 0.5);
  TestTask test(network, 8);
  const Candidate plain = must(test.compress(svd_method(), {}));
  EXPECT_THAT(reason_kept(plain, "grouped"), HasSubstr("grouped convolution"));
  EXPECT_EQ(test.trainer.epochs, 0);
  const Candidate trained = must(test.compress(svd_method(), {{{"epochs", 2}}}));
  EXPECT_EQ(test.trainer.epochs, 2);
  EXPECT_EQ(test.values(trained.onnx), test.values(test.trainer.last));
  EXPECT_EQ(test.compress(svd_method(), {{{"learning-rate", 0.1}}}).error().code, ErrorCode::kInvalidArgument);
  test.control.cancel.cancel();
  EXPECT_EQ(test.compress(svd_method(), {}).error().code, ErrorCode::kCancelled);
}

}  // namespace
}  // namespace tideline::compression
