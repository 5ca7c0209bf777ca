// Goal: a part computed tile by tile gives what it gives as a whole, for any convolutional network, and with the memory that
// DeepThings promises. Method: random networks with branches, strides, dilations and all kinds of padding, run by the engine both
// ways; the paper's figures for YOLOv2; refusals of what cannot be cut.
#include "models/tiles/tiles.h"

#include <cstring>
#include <random>

#include "core/base/rounds_fixture.h"
#include "models/tiles/merge_fixture.h"

namespace tideline {
namespace {

TEST(Tiles, MergeToTheWholeForAnyNetwork) {
  const auto engine = make_engine({}).value();
  int tried = 0;
  for (std::uint32_t seed = 1; seed <= static_cast<std::uint32_t>(rounds(300)); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const auto network = known(*engine, random_network(seed));
    if (!network) continue;  // a picture that has become too small for the next kernel
    const Model& model = network->model;
    const TensorSpec& output = network->chain.cuts.back().tensors.front();
    std::mt19937 random(seed);
    const auto parts_of = [&](std::int64_t size) {
      return std::uniform_int_distribution<std::uint32_t>(1, static_cast<std::uint32_t>(std::min<std::int64_t>(size, 4)))(random);
    };
    const auto part = make_tiles(model, network->chain, 0, network->chain.block_count() - 1,
                                 {.rows = parts_of(output.shape[2]), .columns = parts_of(output.shape[3])});
    ASSERT_TRUE(part) << part.error().message;
    const std::vector<Tensor> inputs = seeded_inputs(model, seed).value();
    const Tensor whole = run(*engine, model.onnx_bytes().value(), inputs);
    EXPECT_LE(largest_difference(whole, run_tiles(*engine, *part, inputs[0].data.span())), 1e-5);
    ++tried;
  }
  EXPECT_GE(tried, rounds(300) / 2);
}

// The first 16 layers of YOLOv2, as DeepThings fuses them.
onnx::ModelProto start_of_yolov2() {
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 3, 608, 608});
  std::string last = "x";
  int channels = 3;
  const auto layer = [&](int kernel, int made) {
    const std::int64_t pad = kernel / 2;
    last = network.op("LeakyRelu", {network.convolution(last, channels, made, {kernel, kernel}, {pad, pad, pad, pad})});
    channels = made;
  };
  const auto halve = [&] { last = network.pool("MaxPool", last, 2, 2, {0, 0, 0, 0}); };
  layer(3, 32), halve();
  layer(3, 64), halve();
  layer(3, 128), layer(1, 64), layer(3, 128), halve();
  layer(3, 256), layer(1, 128), layer(3, 256), halve();
  layer(3, 512), layer(1, 256), layer(3, 512), layer(1, 256);
  test::add_node(network.model, "Identity", {last}, {"y"});
  test::add_output(network.model, "y", {1, 256, 38, 38});
  return network.model;
}

TEST(Tiles, TakeTheMemoryOfDeepThings) {
  const auto engine = make_engine({}).value();
  const auto yolo = known(*engine, start_of_yolov2());
  ASSERT_TRUE(yolo) << yolo.error().message;
  const auto saved = [&](std::uint32_t side) {
    const TiledPart part =
        make_tiles(yolo->model, yolo->chain, 0, yolo->chain.block_count() - 1, {.rows = side, .columns = side}).value();
    const auto with_weights = [&](Bytes bytes) { return static_cast<double>(bytes + part.parameter_bytes); };
    EXPECT_NEAR(with_weights(part.whole_bytes), 72.8e6, 0.1e6);
    return 100 * (1 - with_weights(part.tile_bytes) / with_weights(part.whole_bytes));
  };
  EXPECT_NEAR(saved(3), 58.2, 0.1);
  EXPECT_NEAR(saved(4), 64.5, 0.1);
  EXPECT_NEAR(saved(5), 68.1, 0.1);
}

TEST(Tiles, WeightsInConstantOpsCountLikeInitializers) {
  const auto engine = make_engine({}).value();
  const auto bytes_of = [&](const onnx::ModelProto& model) {
    const auto network = known(*engine, model).value();
    return make_tiles(network.model, network.chain, 0, network.chain.block_count() - 1, {.rows = 2}).value().parameter_bytes;
  };
  const onnx::ModelProto original = random_network(3);
  onnx::ModelProto inlined = original;
  onnx::GraphProto& graph = *inlined.mutable_graph();
  graph.clear_initializer();
  graph.clear_node();
  for (const onnx::TensorProto& weight : original.graph().initializer()) {
    test::add_node(inlined, "Constant", {}, {weight.name()});
    onnx::AttributeProto& value = *graph.mutable_node(graph.node_size() - 1)->add_attribute();
    value.set_name("value");
    value.set_type(onnx::AttributeProto::TENSOR);
    *value.mutable_t() = weight;
  }
  graph.mutable_node()->MergeFrom(original.graph().node());
  EXPECT_GT(bytes_of(original), 0U);
  EXPECT_EQ(bytes_of(inlined), bytes_of(original));
}

TEST(Tiles, CoverTheResultAndNothingElse) {
  const auto engine = make_engine({}).value();
  const auto network = known(*engine, random_network(3)).value();
  const TensorSpec& output = network.chain.cuts.back().tensors.front();
  for (std::uint32_t rows = 1; rows <= static_cast<std::uint32_t>(output.shape[2]); ++rows) {
    const TiledPart part = make_tiles(network.model, network.chain, 0, network.chain.block_count() - 1, {.rows = rows}).value();
    std::vector<int> times(static_cast<std::size_t>(output.shape[2]));
    for (const Tile& tile : part.tiles)
      for (std::int64_t row = tile.row; row < tile.row + part.height; ++row) ++times.at(static_cast<std::size_t>(row));
    EXPECT_TRUE(std::all_of(times.begin(), times.end(), [](int count) { return count >= 1 && count <= 2; })) << rows;
    EXPECT_LE(part.tiles.size(), rows);
  }
}

TEST(Tiles, WhatNeedsTheWholePictureIsNamed) {
  const auto engine = make_engine({}).value();
  NetworkBuilder network(1);
  test::add_input(network.model, "x", {1, 2, 12, 12});
  const std::string seen = network.convolution("x", 2, 3, {3, 3}, {1, 1, 1, 1});
  test::add_node(network.model, "GlobalAveragePool", {seen}, {"mean"});
  test::add_node(network.model, "Relu", {"mean"}, {"y"});
  test::add_output(network.model, "y", {1, 3, 1, 1});
  const auto pooled = known(*engine, network.model).value();
  EXPECT_EQ(last_tiled_block(pooled.model, pooled.chain, 0), 0u);
  const auto all = make_tiles(pooled.model, pooled.chain, 0, 2, {.rows = 2, .columns = 2});
  ASSERT_FALSE(all);
  EXPECT_EQ(all.error().message, "'mean' (GlobalAveragePool) needs more than the neighbourhood of each point");
  const auto fine = make_tiles(pooled.model, pooled.chain, 0, 0, {.rows = 13, .columns = 2});
  ASSERT_FALSE(fine);
  EXPECT_EQ(fine.error().message, "13 x 2 tiles of a result with 12 x 12 points");
}

}  // namespace
}  // namespace tideline
