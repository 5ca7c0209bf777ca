#include "models/cores/shared_graph.h"

#include <array>
#include <cstring>
#include <string>

#include <gtest/gtest.h>
#include <onnx/onnx_pb.h>

namespace tideline::cores {
namespace {

// y = op(x), for a batch of that size; 0: any.
std::string one_op_graph(const char* op, std::int64_t batch) {
  onnx::ModelProto model;
  model.set_ir_version(8);
  model.add_opset_import()->set_version(13);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name(std::to_string(batch));
  for (const auto& [value, name] : {std::pair{graph.add_input(), "x"}, std::pair{graph.add_output(), "y"}}) {
    value->set_name(name);
    auto& type = *value->mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    auto& size = *type.mutable_shape()->add_dim();
    if (batch > 0) size.set_dim_value(batch);
  }
  onnx::NodeProto& node = *graph.add_node();
  node.set_op_type(op);
  node.add_input("x");
  node.add_output("y");
  return model.SerializeAsString();
}

std::unique_ptr<Session> open_one_op(const char* op, std::int64_t batch, const char* model = "m", int threads = 1) {
  ByteSource onnx;
  onnx.append_bytes(one_op_graph(op, batch));
  return open_shared_graph(sha256(model), onnx, {{.threads = threads}}, CancelToken()).value();
}

bool is_one_copy(const Session& a, const Session& b) { return &a.inputs() == &b.inputs(); }

TEST(SharedGraph, ServesTheSameModelWithTheSameOrNarrowerInputs) {
  const auto open = open_one_op("Relu", 0);
  EXPECT_TRUE(is_one_copy(*open, *open_one_op("Relu", 0)));
  EXPECT_TRUE(is_one_copy(*open, *open_one_op("Relu", 1)));
}

TEST(SharedGraph, ServesNoOtherWeightsNodesSizesOrThreads) {
  const auto fixed = open_one_op("Relu", 1);
  EXPECT_FALSE(is_one_copy(*fixed, *open_one_op("Relu", 1, "retrained")));
  EXPECT_FALSE(is_one_copy(*fixed, *open_one_op("Abs", 1)));
  EXPECT_FALSE(is_one_copy(*fixed, *open_one_op("Relu", 0)));
  EXPECT_FALSE(is_one_copy(*fixed, *open_one_op("Relu", 2)));
  EXPECT_FALSE(is_one_copy(*fixed, *open_one_op("Relu", 1, "m", 2)));
}

TEST(SharedGraph, OutlivesTheSessionThatHasLoadedIt) {
  auto first = open_one_op("Relu", 0);
  const auto second = open_one_op("Relu", 1);
  first.reset();
  const float input = -2;
  float output = 1;
  const TensorSpec spec{"x", DType::kFloat32, {1}};
  const std::array inputs{TensorView{&spec, std::as_bytes(std::span(&input, 1))}};
  std::array<RunOutput, 1> outputs;
  ASSERT_TRUE(second->run(inputs, outputs, {}));
  std::memcpy(&output, outputs[0].bytes.data(), sizeof output);
  EXPECT_EQ(output, 0);
}

}  // namespace
}  // namespace tideline::cores
