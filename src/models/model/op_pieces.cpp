#include "models/model/op_pieces.h"

#include <algorithm>
#include <set>

#include "models/model/model_impl.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_write.h"
#include "models/model/stored_tensors.h"
#include "models/model/streamed.h"
#include "models/model/weights.h"

namespace tideline {
namespace {

OnnxParts empty_parts(const Model::Impl& impl) {
  OnnxParts parts;
  parts.stored = impl.stored;
  parts.shell.set_ir_version(impl.proto.ir_version());
  parts.shell.set_producer_name(impl.proto.producer_name());
  *parts.shell.mutable_opset_import() = impl.proto.opset_import();
  *parts.shell.mutable_functions() = impl.proto.functions();
  parts.shell.mutable_graph()->set_name(impl.proto.graph().name().empty() ? "graph" : impl.proto.graph().name());
  return parts;
}

OnnxParts whole_parts(const Model::Impl& impl, bool all_outputs) {
  OnnxParts parts = empty_parts(impl);
  copy_origin(impl.proto, parts.shell);
  const onnx::GraphProto& from = impl.proto.graph();
  onnx::GraphProto& to = *parts.shell.mutable_graph();
  *to.mutable_input() = from.input();
  *to.mutable_output() = from.output();
  *to.mutable_value_info() = from.value_info();
  *to.mutable_quantization_annotation() = from.quantization_annotation();
  for (const onnx::NodeProto& node : from.node()) parts.nodes.push_back(&node);
  for (const onnx::TensorProto& tensor : from.initializer()) parts.initializers.push_back(&tensor);
  for (const onnx::SparseTensorProto& tensor : from.sparse_initializer()) parts.sparse_initializers.push_back(&tensor);
  if (!all_outputs) return parts;
  const Graph& graph = impl.built.graph;
  const std::set<TensorId> outputs(graph.outputs.begin(), graph.outputs.end());
  for (const Op& op : graph.ops) {
    if (op.is_dead || op.is_constant) continue;
    for (const TensorId id : op.outputs)
      if (!outputs.contains(id)) to.add_output()->set_name(graph.tensor(id).spec.name);
  }
  for (const TensorId id : expanded_weights(graph)) to.add_output()->set_name(graph.tensor(id).spec.name);
  return parts;
}

// Adds what makes the constants among `pending`, and returns all constants involved.
std::set<TensorId> add_constants(const Model::Impl& impl, std::vector<TensorId> pending, OnnxParts& parts) {
  const Graph& graph = impl.built.graph;
  std::set<TensorId> seen;
  std::set<OpId> ops;
  while (!pending.empty()) {
    const TensorId id = pending.back();
    pending.pop_back();
    if (!graph.tensor(id).is_constant || !seen.insert(id).second) continue;
    const Weight& weight = impl.built.weights[index(id)];
    if (weight.tensor != nullptr) parts.initializers.push_back(weight.tensor);
    if (weight.sparse != nullptr) parts.sparse_initializers.push_back(weight.sparse);
    if (const OpId maker = graph.tensor(id).producer; maker != kNoOp && ops.insert(maker).second)
      pending.insert(pending.end(), graph.op(maker).inputs.begin(), graph.op(maker).inputs.end());
  }
  for (const OpId op : ops) parts.nodes.push_back(&impl.proto.graph().node(static_cast<int>(op)));
  return seen;
}

bool is_costly(const onnx::NodeProto& node) {
  for (const char* const word : {"MatMul", "Gemm", "Conv", "LSTM", "GRU", "Attention"})
    if (node.op_type().find(word) != std::string::npos) return true;
  for (const onnx::AttributeProto& attribute : node.attribute())
    for (const onnx::NodeProto& inner : attribute.g().node())
      if (is_costly(inner)) return true;
  return false;
}

}  // namespace

Result<std::string> Model::onnx_bytes(bool all_outputs) const { return write_onnx(whole_parts(*impl_, all_outputs)); }

Result<ByteSource> stream_model(const Model& model) { return stream_parts(whole_parts(model.impl(), false)); }

Result<std::string> outline_onnx(const Model& model) {
  OnnxParts parts = whole_parts(model.impl(), true);
  const auto becomes_input = [&](const onnx::TensorProto& tensor, const std::string& name) {
    if (!stored_offset(tensor)) return false;
    onnx::ValueInfoProto& input = *parts.shell.mutable_graph()->add_input();
    set_type(input, {name, DType::kFloat32, {tensor.dims().begin(), tensor.dims().end()}});
    input.mutable_type()->mutable_tensor_type()->set_elem_type(tensor.data_type());  // DType lacks the newer ones
    return true;
  };
  std::erase_if(parts.initializers, [&](const onnx::TensorProto* tensor) { return becomes_input(*tensor, tensor->name()); });
  std::erase_if(parts.nodes, [&](const onnx::NodeProto* node) {
    const onnx::TensorProto* value = stored_value(*node);
    return value != nullptr && becomes_input(*value, node->output(0));
  });
  return write_onnx(parts);
}

Result<ByteSource> stream_ops(const Model& model, std::span<const OpId> ops, const std::vector<TensorSpec>& inputs,
                              const std::vector<TensorId>& outputs) {
  const Graph& graph = model.graph();
  OnnxParts parts = empty_parts(model.impl());
  std::vector<TensorId> needed = outputs;
  for (const OpId op : ops) needed.insert(needed.end(), graph.op(op).inputs.begin(), graph.op(op).inputs.end());
  const std::set<TensorId> constants = add_constants(model.impl(), std::move(needed), parts);
  for (const OpId op : ops) parts.nodes.push_back(&model.impl().proto.graph().node(static_cast<int>(op)));
  onnx::GraphProto& piece = *parts.shell.mutable_graph();
  for (const TensorSpec& spec : inputs) set_type(*piece.add_input(), spec);
  std::set<TensorId> made(outputs.begin(), outputs.end());
  for (const TensorId id : expanded_weights(graph))
    if (constants.contains(id)) made.insert(id);
  for (const TensorId id : made)
    set_type(*piece.add_output(), {graph.tensor(id).spec.name, graph.tensor(id).spec.dtype, {kUnknownRank}});
  return stream_parts(parts);
}

bool has_costly_branch(const Model& model, OpId op) {
  const Op& own = model.graph().op(op);
  return own.type == "If" && own.domain.empty() && !own.is_dead && !own.is_constant &&
         is_costly(model.impl().proto.graph().node(static_cast<int>(op)));
}

onnx::ModelProto branch_proto(const Model& model, OpId op, bool condition) {
  OnnxParts parts = empty_parts(model.impl());
  onnx::GraphProto& graph = *parts.shell.mutable_graph();
  const onnx::NodeProto& node = model.impl().proto.graph().node(static_cast<int>(op));
  if (const onnx::AttributeProto* body = find_attribute(node, condition ? "then_branch" : "else_branch")) graph = body->g();
  add_constants(model.impl(), model.graph().op(op).inputs, parts);
  for (const onnx::NodeProto* constant : parts.nodes) *graph.add_node() = *constant;
  for (const onnx::TensorProto* tensor : parts.initializers) *graph.add_initializer() = *tensor;
  for (const onnx::SparseTensorProto* tensor : parts.sparse_initializers) *graph.add_sparse_initializer() = *tensor;
  for (const TensorId id : model.graph().op(op).inputs)
    if (const GraphTensor& tensor = model.graph().tensor(id); !tensor.is_constant) set_type(*graph.add_input(), tensor.spec);
  return std::move(parts.shell);
}

}  // namespace tideline
