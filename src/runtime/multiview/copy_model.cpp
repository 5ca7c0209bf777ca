#include "runtime/multiview/copy_model.h"

#include "models/model/onnx_nodes.h"

namespace tideline {
namespace {

constexpr int kCopyIrVersion = 8, kCopyOpset = 13;

void describe_copied(onnx::ValueInfoProto& info, const std::string& name, const TensorSpec& spec) {
  info.set_name(name);
  auto& type = *info.mutable_type()->mutable_tensor_type();
  type.set_elem_type(static_cast<int>(spec.dtype));
  for (const std::int64_t size : spec.shape) {
    auto& dim = *type.mutable_shape()->add_dim();
    if (size == kUnknownDim)
      dim.set_dim_param("any");
    else
      dim.set_dim_value(size);
  }
}

}  // namespace

std::string copy_model(const TensorSpec& input, const std::string& output) {
  onnx::ModelProto model;
  model.set_ir_version(kCopyIrVersion);
  model.add_opset_import()->set_version(kCopyOpset);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name("copy");
  describe_copied(*graph.add_input(), input.name, input);
  describe_copied(*graph.add_output(), output, input);
  add_node(graph, "Identity", {input.name}, output);
  return model.SerializeAsString();
}

}  // namespace tideline
