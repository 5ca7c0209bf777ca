// Goal: pruning shrinks tensors or files, removes what is redundant without loss, and names what it keeps.
#include "research/compress/sparse/prune.h"

#include <gmock/gmock.h>

#include "models/compress/algebra/test_task.h"
#include "research/compress/sparse/channel_order.h"
#include "research/compress/sparse/weight_pruning.h"

namespace tideline::compression {
namespace {

using testing::HasSubstr;

// Each odd slice becomes a copy of the even one before it.
void pair_channels(TestNetwork& network, const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    const onnx::TensorProto& tensor = *find_initializer(network.graph(), name);
    std::vector<float> values = floats_of(tensor);
    const std::size_t slice = values.size() / tensor.dims(0);
    for (std::size_t i = 0; i < values.size(); ++i)
      if (i / slice % 2 == 1) values[i] = values[i - slice];
    set_floats(network.graph(), name, dims_of(tensor), values);
  }
}

std::uint64_t flops_of(const LoadedModel& loaded) {
  std::uint64_t flops = 0;
  for (const Block& block : loaded.chain.blocks) flops += block.flops;
  return flops;
}

// The readers' weights differ between the two channels of a pair, so only a repair keeps the result.
TEST(PruneChannels, RemovesCopiesWithoutLossThroughEveryKindOfNode) {
  TestNetwork network({1, 3, 8, 8});
  network.conv("x", "stem", {8, 3, 3, 3});
  network.op("PRelu", {"stem", network.weights("slope", {8, 1, 1})}, "active");
  network.conv("active", "inner", {12, 8, 1, 1});
  network.conv("inner", "depthwise", {12, 1, 3, 3}, 12);
  network.op("Sigmoid", {"depthwise"}, "gate");
  network.op("Mul", {"depthwise", "gate"}, "swish");
  network.conv("swish", "branch", {8, 12, 3, 3});
  network.op("Add", {"branch", "active"}, "sum");
  set_floats(network.graph(), "variance", {8}, std::vector<float>{1, 1, 2, 2, 3, 3, 4, 4});
  network.op("BatchNormalization", {"sum", "variance", network.weights("shift", {8}), "shift", "variance"}, "normal");
  onnx::NodeProto& pool = network.op("MaxPool", {"normal"}, "pool");
  set_attribute(pool, "kernel_shape", Dims{2, 2});
  set_attribute(pool, "strides", Dims{2, 2});
  set_integers(network.graph(), "shape", {2}, Dims{-1, 128});
  network.op("Reshape", {"pool", "shape"}, "flat");
  network.dense("flat", "hidden", 10, 128);
  network.op("Relu", {"hidden"}, "features");
  network.op("MatMul", {"features", network.weights("y.w", {10, 4})}, "y");
  pair_channels(network, {"stem.w", "stem.b", "slope", "inner.w", "inner.b", "depthwise.w", "depthwise.b", "branch.w", "branch.b",
                          "shift", "hidden.w", "hidden.b"});
  TestTask test(network, 200);
  // The multiplications with all channels, and with half of the convolutions'.
  const double before = 64 * (216 + 96 + 108 + 864) + 1280 + 40, after = 64 * (108 + 24 + 54 + 216) + 640 + 40;
  const Settings settings{{{"amount", 1 - after / before - 1e-9}}};
  const Candidate made = must(test.compress(prune_method(), settings));
  EXPECT_EQ(weight_shape(made, "stem.w"), (Dims{4, 3, 3, 3}));
  EXPECT_EQ(weight_shape(made, "depthwise.w"), (Dims{6, 1, 3, 3}));
  EXPECT_EQ(weight_shape(made, "branch.w"), (Dims{4, 6, 3, 3}));
  EXPECT_EQ(weight_shape(made, "hidden.w"), (Dims{weight_shape(made, "y.w")[0], 64}));
  EXPECT_LT(test.error(made), 0.01);
  EXPECT_EQ(made.changed_layers, 5U);
  EXPECT_LT(flops_of(must(load_model_bytes(made.onnx, "small.onnx", {}, {}))), flops_of(test.loaded) / 2);
  EXPECT_EQ(made.onnx, must(test.compress(prune_method(), settings)).onnx);

  const Candidate least = must(test.compress(prune_method(), {{{"amount", 0.96}}}));
  EXPECT_LT(weight_shape(least, "y.w")[0], 10);
  EXPECT_LT(test.error(least), 1);
}

TEST(PruneChannels, NamesWhatItCannotFollow) {
  TestNetwork network({1, 8, 6, 6});
  network.conv("x", "joins_input", {8, 8, 1, 1});
  network.op("Add", {"joins_input", "x"}, "sum");
  network.conv("sum", "joined", {8, 8, 1, 1});
  set_attribute(network.op("Concat", {"joined", "x"}, "both"), "axis", 1);
  network.conv("both", "before_groups", {8, 16, 1, 1});
  network.conv("before_groups", "grouped", {8, 4, 1, 1}, 2);
  network.conv("grouped", "free", {8, 8, 3, 3});
  set_attribute(network.op("ReduceMean", {"free"}, "mean"), "axes", Dims{2, -1});
  network.conv("mean", "y", {8, 8, 1, 1});
  TestTask test(network);
  const Candidate made = must(test.compress(prune_method(), {}));
  EXPECT_THAT(reason_kept(made, "joins_input"), HasSubstr("Add 'sum'"));
  EXPECT_THAT(reason_kept(made, "joined"), HasSubstr("Concat 'both'"));
  EXPECT_THAT(reason_kept(made, "before_groups"), HasSubstr("a grouped convolution reads"));
  EXPECT_THAT(reason_kept(made, "grouped"), HasSubstr("it is a grouped convolution"));
  EXPECT_LT(weight_shape(made, "free.w")[0], 8);
  EXPECT_EQ(weight_shape(made, "y.w")[0], 8);
  EXPECT_LT(test.error(made), 0.5);
  EXPECT_THAT(test.compress(prune_method(), {{{"amount", 0.9}}}).error().message, HasSubstr("at most 0.5"));

  TestNetwork single({1, 8});
  single.dense("x", "y", 8, 8);
  EXPECT_THAT(TestTask(single).compress(prune_method(), {}).error().message, HasSubstr("an output of the model"));
}

// Against refitting for every candidate, in every step.
TEST(PruneChannels, TheOrderAndItsErrorsAreThoseOfExhaustiveRefits) {
  const Matrix inputs = multiply(normal_matrix(200, 10, 1), normal_matrix(10, 10, 2));
  ChannelReader reader{.weights = normal_matrix(10, 6, 3), .ridge = 1e-8};
  add_gram(reader.second_moments, inputs);
  const Matrix outputs = multiply(inputs, reader.weights);
  const auto squared_error = [&](const std::vector<std::size_t>& kept, const Matrix& weights) {
    return std::pow(relative_error(multiply(select_columns(inputs, kept), weights).values, outputs.values), 2) *
           squared_norm(outputs);
  };
  const auto refit = [&](const std::vector<std::size_t>& removed) {
    const std::vector<std::size_t> kept = all_but(removed, 10);
    return squared_error(kept, must(least_squares(select_columns(inputs, kept), outputs, 1e-8)));
  };
  std::vector<std::size_t> removed;
  double predicted = 0;
  for (const RemovalStep& step : must(removal_steps({&reader, 1}, 1, 2, {}))) {
    predicted += step.error;
    for (const std::size_t other : all_but(removed, 10)) {
      removed.push_back(other);
      EXPECT_GT(refit(removed), 0.99 * predicted);
      removed.pop_back();
    }
    removed.push_back(step.channels.at(0));
    const std::vector<std::size_t> kept = all_but(removed, 10);
    EXPECT_NEAR(refit(removed) / predicted, 1, 0.01);
    EXPECT_NEAR(squared_error(kept, must(repaired_weights(reader, kept))) / predicted, 1, 0.01);
  }
  EXPECT_EQ(removed.size(), 8U);
}

TestNetwork two_dense_layers() {
  TestNetwork network({8, 100});
  network.dense("x", "hidden", 100, 100);
  network.op("Relu", {"hidden"}, "features");
  network.dense("features", "y", 40, 100);
  return network;
}

TEST(PruneChannels, RemovesWholeBlocksAndRetrainsOnRequest) {
  TestTask test(two_dense_layers());
  const Candidate made = must(test.compress(prune_method(), {{{"amount", 0.3}, {"epochs", 3}}}));
  EXPECT_EQ(weight_shape(made, "hidden.w"), (Dims{64, 100}));
  EXPECT_EQ(test.trainer.epochs, 3);
  EXPECT_EQ(test.values(made.onnx), test.values(test.trainer.last));
  test.control.cancel.cancel();
  EXPECT_EQ(test.compress(prune_method(), {}).error().code, ErrorCode::kCancelled);
}

TEST(PruneWeights, EachLayerLosesItsSmallestAndKeepsOne) {
  using Masks = std::vector<std::vector<bool>>;
  // The scale of a layer does not matter.
  EXPECT_EQ(choose_weights({{100, 1, 4}, {3e-6F, 2e-6F, 1e-6F}}, 0.5), (Masks{{true, false, false}, {true, true, false}}));
  EXPECT_EQ(choose_weights({{0, 0, 0, 0}, {5, 6}}, 0.99), (Masks{{false, false, false, true}, {false, true}}));
  EXPECT_EQ(std::ranges::count(choose_weights({std::vector<float>(10)}, 0.3)[0], false), 3);
}

TEST(PruneWeights, TheFileShrinksAndTheErrorGrowsWithTheSparsity) {
  TestTask test(two_dense_layers(), 32);
  double last_error = 0;
  for (const double sparsity : {0.3, 0.5, 0.7, 0.9}) {
    const Candidate made = must(test.compress(prune_method(), {{{"amount", sparsity}}, {{"unit", "weights"}}}));
    const auto zeros =
        std::ranges::count(test.values(made.onnx, "hidden.w"), 0.0F) + std::ranges::count(test.values(made.onnx, "y.w"), 0.0F);
    EXPECT_NEAR(double(zeros) / 32, sparsity * 14'000, 1);
    EXPECT_LT(double(made.onnx.size()), (1.04 - sparsity) * double(test.bytes.size()) + 3000);
    const double error = test.error(made);
    EXPECT_GT(error, last_error);
    EXPECT_LT(error, sparsity);
    last_error = error;
  }
}

// Half of the inputs are constant, so the bias can stand in for their weights, however large those are.
TEST(PruneWeights, TheBiasTakesOverConstantInputs) {
  TestNetwork network({8, 64});
  std::vector<float> scale(64, 1);
  std::fill_n(scale.begin(), 32, 0);
  set_floats(network.graph(), "scale", {64}, scale);
  network.op("Mul", {"x", "scale"}, "scaled");
  network.op("Add", {"scaled", network.weights("offset", {64}, 3)}, "moved");
  network.dense("moved", "y", 64, 64);
  TestTask test(network);
  EXPECT_LT(test.error(must(test.compress(prune_method(), {{{"amount", 0.5}}, {{"unit", "weights"}}}))), 0.02);
}

}  // namespace
}  // namespace tideline::compression
