#include "models/engine/onnxruntime/loaded_graphs.h"

#include <string>

#include <gtest/gtest.h>
#include <onnx/onnx_pb.h>

#include "models/model/streamed.h"

namespace tideline::ort {
namespace {

// y = x + w, with enough weights to be mapped.
std::string heavy_sum(const std::string& name, char last_byte, const std::string& op = "Add") {
  onnx::ModelProto model;
  model.set_ir_version(8);
  model.add_opset_import()->set_version(13);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name(name);
  onnx::NodeProto& node = *graph.add_node();
  node.set_op_type(op);
  node.add_input("x");
  node.add_input("w");
  node.add_output("y");
  for (const auto& [end, tensor] : {std::pair{graph.add_input(), "x"}, {graph.add_output(), "y"}}) {
    end->set_name(tensor);
    end->mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  }
  onnx::TensorProto& weights = *graph.add_initializer();
  weights.set_name("w");
  weights.set_doc_string(std::string(name.size(), ' '));
  weights.set_data_type(onnx::TensorProto::FLOAT);
  weights.add_dims(kMappedBytesMin / sizeof(float));
  weights.set_raw_data(std::string(kMappedBytesMin - 1, '\0') + last_byte);
  return model.SerializeAsString();
}

TEST(LoadedGraphs, ShareASessionOnlyForTheSameGraphWeightsAndThreads) {
  const std::unique_ptr<Engine> engine = make_engine({}).value();
  LoadedGraphs graphs;
  int loads = 0;
  const auto open = [&](const std::string& onnx, int threads = 1) {
    return graphs.open(onnx, threads, [&] { return ++loads, engine->load_onnx(onnx, {}); }).value();
  };
  const std::string model = heavy_sum("blocks 0 to 3", 1);
  std::shared_ptr<Session> first = open(model);
  EXPECT_EQ(open(heavy_sum("blocks 0 to 12", 1)), first);
  EXPECT_NE(open(heavy_sum("blocks 0 to 3", 2)), first);
  EXPECT_NE(open(heavy_sum("blocks 0 to 3", 1, "Mul")), first);
  EXPECT_NE(open(model, 2), first);
  first.reset();
  open(model);
  EXPECT_EQ(loads, 5);
}

}  // namespace
}  // namespace tideline::ort
