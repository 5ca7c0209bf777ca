#include "models/compress/normalise.h"

#include <numeric>
#include <random>

#include <gmock/gmock.h>

#include "models/compress/layers.h"
#include "models/compress/observe.h"
#include "models/model/onnx_nodes.h"

namespace tideline::compression {
namespace {

using testing::ElementsAre;

// A graph from "x" of [1, 3, 3, 3]: all three dimensions are alike, so that a constant fits along each of them.
class Normalise : public testing::Test {
 protected:
  Normalise() {
    model_.set_ir_version(7);
    model_.add_opset_import()->set_version(13);
    onnx::ValueInfoProto& input = *graph_.add_input();
    input.set_name("x");
    onnx::TypeProto::Tensor& type = *input.mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    for (const std::int64_t dim : {1, 3, 3, 3}) type.mutable_shape()->add_dim()->set_dim_value(dim);
    graph_.add_output()->set_name("y");
    const std::vector<float> values = numbers({1, 3, 3, 3});
    sample_.inputs.push_back({{"x", DType::kFloat32, {1, 3, 3, 3}}, Buffer::copy_of(std::as_bytes(std::span(values)))});
  }

  std::vector<float> numbers(const Dims& dims) {
    std::vector<float> values(std::reduce(dims.begin(), dims.end(), std::int64_t{1}, std::multiplies<>()));
    for (float& value : values) value = std::uniform_real_distribution<float>(0.1F, 1)(random_);
    return values;
  }
  std::string weights(const std::string& name, const Dims& dims) {
    set_floats(graph_, name, dims, numbers(dims));
    return name;
  }
  std::vector<float> result() {
    const Tensor y = std::move(Observer::load(*engine_, model_, {"y"}).value().run(sample_, {}).value()[0]);
    return {floats_of(y).begin(), floats_of(y).end()};
  }
  // The operators that remain. The result must not change.
  std::vector<std::string> normalised() {
    const std::vector<float> before = result();
    EXPECT_TRUE(normalise(model_, *engine_));
    EXPECT_TRUE(finish(model_));
    EXPECT_THAT(result(), testing::Pointwise(testing::FloatNear(1e-4F), before));
    std::vector<std::string> types;
    for (const onnx::NodeProto& node : graph_.node()) types.push_back(node.op_type());
    return types;
  }

  onnx::ModelProto model_;
  onnx::GraphProto& graph_ = *model_.mutable_graph();
  std::mt19937 random_{1};
  Sample sample_;
  std::unique_ptr<Engine> engine_ = make_engine({}).value();
};

TEST_F(Normalise, FoldsWhatFollowsALayer) {
  add_node(graph_, "Identity", {weights("stored", {3, 3, 1, 1})}, "w");
  add_node(graph_, "Conv", {"x", "w"}, "a");
  add_node(graph_, "BatchNormalization", {"a", weights("s", {3}), weights("b", {3}), weights("m", {3}), weights("v", {3})}, "c");
  add_node(graph_, "Mul", {weights("k", {3, 1, 1}), "c"}, "d");
  add_node(graph_, "Add", {"d", weights("l", {1, 3, 1, 1})}, "e");
  add_node(graph_, "Flatten", {"e"}, "f");
  add_node(graph_, "Gemm", {"f", weights("g", {27, 2}), weights("h", {2})}, "i");
  add_node(graph_, "Mul", {"i", weights("j", {2})}, "y");
  EXPECT_THAT(normalised(), ElementsAre("Conv", "Flatten", "Gemm"));
  EXPECT_EQ(graph_.initializer_size(), 4);
  ASSERT_EQ(graph_.node(0).attribute_size(), 1);
  EXPECT_THAT(graph_.node(0).attribute(0).ints(), ElementsAre(1, 1));
}

TEST_F(Normalise, EveryLayerGetsItsOwnWeightsAndBias) {
  add_node(graph_, "Conv", {"x", weights("shared", {3, 3, 1, 1})}, "a");
  add_node(graph_, "Add", {"a", weights("scalar", {})}, "b");
  add_node(graph_, "Conv", {"b", "shared"}, "c");
  add_node(graph_, "Flatten", {"c"}, "d");
  add_node(graph_, "Transpose", {weights("stored", {2, 27})}, "w");
  add_node(graph_, "Gemm", {"d", "w", weights("row", {1, 2})}, "y");
  EXPECT_THAT(normalised(), ElementsAre("Conv", "Conv", "Flatten", "Gemm"));
  const Layers layers = find_layers(graph_);
  ASSERT_EQ(layers.found.size(), 3U);
  EXPECT_FALSE(layers.found[0].bias.empty() || layers.found[2].bias.empty());
}

TEST_F(Normalise, KeepsConstantsAlongOtherAxesAndTensorsWithOtherReaders) {
  add_node(graph_, "Conv", {"x", weights("w", {3, 3, 1, 1})}, "a");
  add_node(graph_, "Add", {"a", weights("row", {3})}, "b");
  add_node(graph_, "Conv", {"b", weights("u", {3, 3, 1, 1})}, "c");
  add_node(graph_, "Mul", {"c", weights("k", {3, 1, 1})}, "d");
  add_node(graph_, "Add", {"c", "d"}, "y");
  EXPECT_THAT(normalised(), ElementsAre("Conv", "Add", "Conv", "Mul", "Add"));
}

TEST_F(Normalise, LayersWithSharedOrComputedWeightsAreNamed) {
  add_node(graph_, "Conv", {"x", weights("w", {3, 3, 1, 1})}, "a");
  add_node(graph_, "Conv", {"a", "w"}, "b");
  add_node(graph_, "Neg", {weights("u", {3, 3})}, "negative");
  add_node(graph_, "MatMul", {"b", "negative"}, "c");
  add_node(graph_, "MatMul", {"c", "c"}, "attention");
  add_node(graph_, "MatMul", {"attention", weights("v", {3, 5})}, "d");
  add_node(graph_, "ConvTranspose", {"d", weights("t", {3, 1, 1, 1})}, "y");
  const Layers layers = find_layers(graph_);
  ASSERT_EQ(layers.found.size(), 1U);
  EXPECT_EQ(layers.found[0].outputs(), 5);
  EXPECT_EQ(weight_rows(graph_, layers.found[0])[1], floats_of(*find_initializer(graph_, "v"))[5]);
  std::vector<std::string> names;
  for (const KeptLayer& layer : layers.unsupported) names.push_back(layer.name);
  EXPECT_THAT(names, ElementsAre("a", "b", "c", "y"));
}

TEST_F(Normalise, FinishSortsAndLetsANodeReplaceAnInitialiser) {
  add_node(graph_, "Conv", {"x", weights("w", {3, 3, 1, 1})}, "y");
  add_node(graph_, "Relu", {weights("unused", {3})}, "dead");
  add_node(graph_, "Neg", {weights("u", {3, 3, 1, 1})}, "w");
  ASSERT_TRUE(finish(model_));
  ASSERT_EQ(graph_.node_size(), 2);
  EXPECT_EQ(graph_.node(0).op_type(), "Neg");
  ASSERT_EQ(graph_.initializer_size(), 1);
  EXPECT_LT(result()[0], 0);
  graph_.mutable_node(0)->set_input(0, "y");
  EXPECT_FALSE(finish(model_));
}

}  // namespace
}  // namespace tideline::compression
