#include "models/tiles/receipt.h"

#include "models/model/onnx_nodes.h"

namespace tideline {

std::string receipt_model(const TensorSpec& input) {
  constexpr std::int64_t kReceiptIrVersion = 7;
  constexpr std::int64_t kReceiptOpset = 13;
  onnx::ModelProto model;
  model.set_ir_version(kReceiptIrVersion);
  model.add_opset_import()->set_version(kReceiptOpset);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name("receipt");
  const TensorSpec output{input.name + "/receipt", input.dtype, std::vector<std::int64_t>(input.shape.size(), 1)};
  declare_tensor(*graph.add_input(), input);
  declare_tensor(*graph.add_output(), output);
  add_node(graph, "ReduceMax", {input.name}, output.name);
  return model.SerializeAsString();
}

}  // namespace tideline
