// Goal: nodes that each compute a strip of every layer, and exchange border lines, make what the whole network makes, for any
// network and any speeds, and no line travels without need. Method: random networks with branches, strides, dilations and all
// kinds of padding, run by the engine whole and in strips; the paper's formula for the bytes of borders.
#include "models/tiles/strip_picture.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>

#include "core/base/rounds_fixture.h"
#include "models/tiles/merge_fixture.h"

namespace tideline {
namespace {

TEST(Strips, MergeToTheWholeForAnyNetworkAndSpeeds) {
  const auto engine = make_engine({}).value();
  int tried = 0, identical = 0;
  for (std::uint32_t seed = 1; seed <= static_cast<std::uint32_t>(rounds(200)); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const auto network = known(*engine, random_network(seed));
    if (!network) continue;  // a picture that has become too small for the next kernel
    const auto part = make_strips(network->model, network->chain, 0, network->chain.block_count() - 1);
    ASSERT_TRUE(part) << part.error().message;
    std::mt19937 random(seed);
    std::vector<double> speeds(1 + random() % 4);
    for (double& speed : speeds) speed = random() % 5 == 0 ? 0 : std::exp(std::uniform_real_distribution<double>(-2, 2)(random));
    speeds[random() % speeds.size()] = 1;
    const std::vector<Tensor> inputs = seeded_inputs(network->model, seed).value();
    const Tensor whole = run(*engine, network->model.onnx_bytes().value(), inputs);
    const Merged merged = run_strips(*engine, *part, speeds, inputs[0]);
    ASSERT_EQ(merged.output.spec.shape, whole.spec.shape);
    const double difference = largest_difference(whole, merged.output);
    EXPECT_LE(difference, 1e-5);
    identical += difference == 0 ? 1 : 0;
    ++tried;
  }
  EXPECT_GE(tried, rounds(200) / 2);
  EXPECT_GE(identical, tried / 3);
}

TEST(Strips, AreProportionalAndMayBeEmpty) {
  std::mt19937 random(1);
  for (int round = 0; round < rounds(1000); ++round) {
    const std::int64_t lines = 1 + random() % 700;
    std::vector<double> speeds(1 + random() % 8);
    for (double& speed : speeds) speed = random() % 4 == 0 ? 0 : std::uniform_real_distribution<double>(0, 3)(random);
    speeds.back() = 0.5;
    const double all = std::accumulate(speeds.begin(), speeds.end(), 0.0);
    const std::vector<std::int64_t> ends = strip_ends(lines, speeds);
    EXPECT_EQ(ends.back(), lines);
    for (std::size_t i = 0; i < ends.size(); ++i) {
      const std::int64_t strip = ends[i] - (i == 0 ? 0 : ends[i - 1]);
      EXPECT_LE(std::abs(static_cast<double>(strip) - speeds[i] / all * static_cast<double>(lines)), 1.0 + 1e-9);
      if (speeds[i] == 0) {
        EXPECT_EQ(strip, 0);
      }
    }
  }
  EXPECT_EQ(strip_ends(224, {1, 1, 1, 1}), (std::vector<std::int64_t>{56, 112, 168, 224}));
  EXPECT_EQ(strip_ends(100, {3, 0.001, 1}), (std::vector<std::int64_t>{75, 75, 100}));
}

// Convolutions with their activations and pools, as VGG has them.
onnx::ModelProto layers(std::int64_t height, std::int64_t width, const std::vector<int>& kernels, int channels) {
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, channels, height, width});
  std::string last = "x";
  for (const int kernel : kernels) {
    const std::int64_t pad = kernel / 2;
    last = network.op("Relu", {network.convolution(last, channels, channels, {kernel, kernel}, {pad, pad, pad, pad})});
  }
  last = network.pool("MaxPool", last, 2, 2, {0, 0, 0, 0});
  test::add_node(network.model, "Identity", {last}, {"y"});
  test::add_output(network.model, "y", {1, channels, height / 2, width / 2});
  return network.model;
}

TEST(Strips, BordersHaveTheBytesOfTheFormula) {
  const auto engine = make_engine({}).value();
  constexpr int kChannels = 4;
  for (const auto& [height, width] : {std::pair{48, 20}, {20, 48}}) {
    const std::vector<int> kernels{3, 5, 1, 7, 3};
    const auto network = known(*engine, layers(height, width, kernels, kChannels)).value();
    const StripPart part = make_strips(network.model, network.chain, 0, network.chain.block_count() - 1).value();
    // Its longer side is cut.
    EXPECT_EQ(part.axis, height > width ? 2u : 3u);
    // The convolution of one point, activations and the pool need nobody else's lines.
    EXPECT_EQ(part.steps.size(), 4u);
    const std::vector<Tensor> inputs = seeded_inputs(network.model, 1).value();
    for (const std::size_t nodes : {1, 2, 3, 4}) {
      const Merged merged = run_strips(*engine, part, std::vector<double>(nodes, 1), inputs[0]);
      Bytes expected = 0;
      for (const int kernel : kernels)
        expected += 2 * static_cast<Bytes>(kernel / 2) * 20 * kChannels * sizeof(float) * (nodes - 1);
      EXPECT_EQ(merged.border_bytes, expected) << nodes << " nodes";
    }
  }
}

TEST(Strips, WhatNeedsTheWholePictureIsNamed) {
  const auto engine = make_engine({}).value();
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 2, 12, 12});
  const std::string seen = network.convolution("x", 2, 3, {3, 3}, {1, 1, 1, 1});
  test::add_node(network.model, "GlobalAveragePool", {seen}, {"y"});
  test::add_output(network.model, "y", {1, 3, 1, 1});
  const auto pooled = known(*engine, network.model).value();
  const auto all = make_strips(pooled.model, pooled.chain, 0, 1);
  ASSERT_FALSE(all);
  EXPECT_EQ(all.error().message, "'y' (GlobalAveragePool) needs more than the neighbourhood of each point");
}

}  // namespace
}  // namespace tideline
