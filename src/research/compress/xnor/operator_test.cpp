// Goal: the engine runs packed binary layers on its own operator, with the results of the standard operators, and checks a file
// that names the operator itself. Method: graphs made with add_packed(), loaded with and without optimisation.
#include <cstdlib>

#include <gmock/gmock.h>

#include "models/compress/node_writer.h"
#include "models/compress/packed.h"
#include "models/engine/binary/popcount.h"
#include "models/engine/binary/rewrite.h"
#include "models/model/onnx_nodes.h"
#include "research/compress/xnor/operator_fixture.h"

namespace tideline::compression {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

// y = product(Sign(x), random signs) x scale + shift. The product is the node called "product".
onnx::ModelProto packed_layer(const Dims& input, const Dims& weights) {
  onnx::ModelProto model = test::empty_model();
  onnx::GraphProto& graph = *model.mutable_graph();
  test::add_input(model, "x", input);
  test::add_output(model, "y", Dims(input.size(), -1));
  std::mt19937 random(7);
  std::vector<std::uint32_t> bits(byte_size(DType::kUint8, weights).value());
  for (std::uint32_t& bit : bits) bit = random() % 2;
  Names names(graph);
  set_floats(graph, "table", {2}, std::vector<float>{-1, 1});
  add_node(graph, "Gather", {"table", add_packed(graph, names, bits, 1, weights)}, "w");
  const Dims per_filter = weights.size() == 4 ? Dims{weights[0], 1, 1} : Dims{weights[1]};
  set_floats(graph, "scale", per_filter, normal_floats(random, per_filter[0]));
  set_floats(graph, "shift", per_filter, normal_floats(random, per_filter[0]));
  add_node(graph, "Sign", {"x"}, "signs");
  add_node(graph, weights.size() == 4 ? "Conv" : "MatMul", {"signs", "w"}, "product");
  add_node(graph, "Mul", {"product", "scale"}, "scaled");
  add_node(graph, "Add", {"scaled", "shift"}, "y");
  return model;
}

onnx::NodeProto& node_named(onnx::ModelProto& model, std::string_view name) {
  return *std::ranges::find(*model.mutable_graph()->mutable_node(), name, &onnx::NodeProto::name);
}

void expect_standard_results(Engine& engine, const onnx::ModelProto& model, const std::vector<Tensor>& inputs,
                             double tolerance = 0) {
  const std::vector<Tensor> expected = run_all(*engine.load_onnx(model.SerializeAsString(), {.optimize = false}).value(), inputs);
  const std::vector<Tensor> found = run_all(*engine.load_onnx(model.SerializeAsString(), {}).value(), inputs);
  for (std::size_t i = 0; i < expected.size(); ++i) {
    ASSERT_EQ(found[i].spec.shape, expected[i].spec.shape);
    EXPECT_LE(largest_difference(found[i], expected[i]), tolerance);
  }
}

TEST(BinaryOperator, GivesTheBitsOfTheStandardOperators) {
  const auto engine = make_engine({.threads = 2}).value();
  const Dims shape{2, 70, 9, 10};
  const std::vector<Tensor> inputs = normal_input(shape, 1);
  for (const std::string padding : {"NOTSET", "VALID", "SAME_UPPER", "SAME_LOWER"}) {
    SCOPED_TRACE(padding);
    // 22,050 weights leave the last byte partly unused.
    onnx::ModelProto model = packed_layer(shape, {70, 35, 3, 3});
    onnx::NodeProto& conv = node_named(model, "product");
    set_attribute(conv, "group", 2);
    set_attribute(conv, "strides", Dims{1, 2});
    test::add_attribute(&conv, "auto_pad", onnx::AttributeProto::STRING)->set_s(padding);
    if (padding == "NOTSET") {
      set_attribute(conv, "pads", Dims{2, 0, 1, 3});
      set_attribute(conv, "dilations", Dims{2, 1});
    }
    EXPECT_THAT(kernel_types(*engine, model.SerializeAsString(), inputs), ElementsAre("BinaryLayer"));
    expect_standard_results(*engine, model, inputs);
  }
  const onnx::ModelProto matrix = packed_layer({-1, 100}, {100, 40});
  EXPECT_THAT(kernel_types(*engine, matrix.SerializeAsString(), normal_input({3, 100}, 2)), ElementsAre("BinaryLayer"));
  for (const std::int64_t rows : {0, 1, 3}) expect_standard_results(*engine, matrix, normal_input({rows, 100}, 2));
}

TEST(BinaryOperator, KeepsTensorsThatOthersRead) {
  const auto engine = make_engine({}).value();
  const std::vector<Tensor> inputs = normal_input({3, 100}, 3);
  for (const char* tensor : {"signs", "w", "product", "scaled"}) {
    SCOPED_TRACE(tensor);
    onnx::ModelProto model = packed_layer({3, 100}, {100, 40});
    test::add_output(model, tensor, {-1, -1});
    EXPECT_THAT(kernel_types(*engine, model.SerializeAsString(), inputs), testing::Contains("BinaryLayer"));
    expect_standard_results(*engine, model, inputs);
  }
}

TEST(BinaryOperator, AcceptsInputsThatAreNotSigns) {
  onnx::ModelProto model = packed_layer({1, 20, 6, 6}, {16, 20, 3, 3});
  node_named(model, "signs").set_op_type("Tanh");
  const auto engine = make_engine({}).value();
  const std::vector<Tensor> inputs = normal_input({1, 20, 6, 6}, 4);
  EXPECT_THAT(kernel_types(*engine, model.SerializeAsString(), inputs), ElementsAre("Tanh", "BinaryLayer"));
  expect_standard_results(*engine, model, inputs, 1e-4);
}

TEST(BinaryOperator, LeavesSimilarGraphsAlone) {
  const onnx::ModelProto good = packed_layer({1, 21, 5, 5}, {9, 21, 3, 3});
  ASSERT_TRUE(binary::rewrite_binary_layers(good.SerializeAsString()));
  // Each constant of the unpacking changed, and each made an input that a caller may override.
  for (int i = 0; i < good.graph().initializer_size(); ++i) {
    const onnx::TensorProto& tensor = good.graph().initializer(i);
    if (tensor.name() == "scale" || tensor.name() == "shift") continue;
    onnx::ModelProto model = good;
    std::string& bytes = *model.mutable_graph()->mutable_initializer(i)->mutable_raw_data();
    if (tensor.data_type() == onnx::TensorProto::UINT8)
      bytes.pop_back();
    else
      ++bytes[0];
    EXPECT_FALSE(binary::rewrite_binary_layers(model.SerializeAsString())) << tensor.name();
    model = good;
    test::add_input(model, tensor.name(), dims_of(tensor), tensor.data_type());
    EXPECT_FALSE(binary::rewrite_binary_layers(model.SerializeAsString())) << tensor.name();
  }
  onnx::ModelProto biased = good;
  node_named(biased, "product").add_input("bias");
  EXPECT_FALSE(binary::rewrite_binary_layers(biased.SerializeAsString()));
}

TEST(BinaryOperator, ChecksAFileThatNamesIt) {
  const auto engine = make_engine({}).value();
  const Dims shape{1, 16, 5, 5};
  const onnx::ModelProto standard = packed_layer(shape, {8, 16, 3, 3});
  onnx::ModelProto rewritten = parse_onnx(binary::rewrite_binary_layers(standard.SerializeAsString()).value()).value();
  // The operator is registered only for a model that has a standard binary layer too.
  const auto outcome = [&](const std::function<void(onnx::NodeProto&)>& change) -> std::string {
    onnx::ModelProto model = standard;
    onnx::NodeProto& node = *model.mutable_graph()->add_node() = node_named(rewritten, "product");
    node.set_name("own");
    node.set_output(0, "z");
    test::add_output(model, "z", {-1, -1, -1, -1});
    add_node(*model.mutable_graph(), "Flatten", {"x"}, "flat");
    set_attribute(add_node(*model.mutable_graph(), "Cast", {"x"}, "bytes"), "to", onnx::TensorProto::UINT8);
    change(node);
    const auto session = engine->load_onnx(model.SerializeAsString(), {});
    if (!session) return session.error().message;
    const std::vector<Tensor> inputs = normal_input(shape, 5);
    const TensorView input = view(inputs[0]);
    std::vector<RunOutput> outputs(2);
    const Status done = (*session)->run({&input, 1}, outputs, {});
    return done ? "ran" : done.error().message;
  };
  const auto with = [&](const char* name, const Dims& values) {
    return outcome([&](onnx::NodeProto& node) {
      std::ranges::find(*node.mutable_attribute(), name, &onnx::AttributeProto::name)
          ->mutable_ints()
          ->Assign(values.begin(), values.end());
    });
  };
  EXPECT_EQ(outcome([](onnx::NodeProto&) {}), "ran");
  EXPECT_THAT(with("weight_shape", {8, 160, 3, 3}), HasSubstr("144 are stored"));
  EXPECT_THAT(with("strides", {0, 0}), HasSubstr("out of range"));
  EXPECT_THAT(with("dilations", {3, 3}), HasSubstr("smaller than the filter"));
  EXPECT_THAT(outcome([](onnx::NodeProto& node) { node.set_input(0, "flat"); }), HasSubstr("does not fit"));
  EXPECT_THAT(outcome([](onnx::NodeProto& node) { node.set_input(1, "bytes"); }), HasSubstr("not constant"));
  EXPECT_THAT(outcome([](onnx::NodeProto& node) { node.set_input(1, "scale"); }), HasSubstr("loading"));
  EXPECT_THAT(outcome([](onnx::NodeProto& node) { node.set_input(1, ""); }), HasSubstr("loading"));
  EXPECT_THAT(outcome([](onnx::NodeProto& node) { node.clear_attribute(); }), HasSubstr("attribute"));
}

TEST(BinaryOperator, ScratchMemoryCountsAgainstTheLimit) {
  // The output has 0.5 MB; the patches have 29 MB.
  const Dims shape{1, 64, 1, 1};
  onnx::ModelProto model = packed_layer(shape, {2, 64, 5, 5});
  set_attribute(node_named(model, "product"), "pads", Dims{135, 135, 135, 135});
  const auto engine = make_engine({.memory_bytes = 16 << 20}).value();
  const std::vector<Tensor> inputs = normal_input(shape, 6);
  const TensorView input = view(inputs[0]);
  std::vector<RunOutput> outputs(1);
  const Status done = engine->load_onnx(model.SerializeAsString(), {}).value()->run({&input, 1}, outputs, {});
  ASSERT_FALSE(done);
  EXPECT_EQ(done.error().code, ErrorCode::kOverloaded) << done.error().message;
}

TEST(BinaryOperator, TheEnvironmentSelectsTheKernel) {
  const auto engine = make_engine({}).value();
  const onnx::ModelProto model = packed_layer({3, 100}, {100, 40});
  const std::vector<Tensor> inputs = normal_input({3, 100}, 7);
  for (const binary::PopcountKernel& kernel : binary::popcount_kernels()) {
    setenv("TIDELINE_POPCOUNT", std::string(kernel.name).c_str(), 1);
    expect_standard_results(*engine, model, inputs);
  }
  setenv("TIDELINE_POPCOUNT", "off", 1);
  EXPECT_THAT(kernel_types(*engine, model.SerializeAsString(), inputs), testing::Not(testing::Contains("BinaryLayer")));
  setenv("TIDELINE_POPCOUNT", "sse", 1);
  const auto refused = engine->load_onnx(model.SerializeAsString(), {});
  unsetenv("TIDELINE_POPCOUNT");
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, HasSubstr("portable, or off"));
}

}  // namespace
}  // namespace tideline::compression
