#include "train/transfer/trunk.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/node_writer.h"
#include "models/engine/probe.h"
#include "train/exits/frozen_trunk.h"
#include "train/exits/head.h"
#include "train/transfer/channel_axis.h"

namespace tideline::train {
namespace {

using compression::Names;
using compression::NodeWriter;

constexpr std::array<std::string_view, 9> kLayers{"Conv",  "ConvInteger", "Gemm",          "MatMul",     "MatMulInteger",
                                                  "QGemm", "QLinearConv", "QLinearMatMul", "MatMulNBits"};

const GraphTensor* tensor_named(const Graph& graph, const std::string& name) {
  const auto found = std::ranges::find_if(graph.tensors, [&](const GraphTensor& tensor) { return tensor.spec.name == name; });
  return found == graph.tensors.end() ? nullptr : &*found;
}

// Of the last layer that the first output depends on, so not of an exit or another head.
Result<std::string> classifier_input(const Graph& graph) {
  std::vector<char> is_needed(graph.tensors.size(), 0);
  is_needed[index(graph.outputs.front())] = 1;
  for (std::size_t k = graph.ops.size(); k-- > 0;) {
    const Op& op = graph.ops[k];
    if (op.is_constant || std::ranges::none_of(op.outputs, [&](TensorId id) { return is_needed[index(id)] != 0; })) continue;
    for (const TensorId id : op.inputs) is_needed[index(id)] = 1;
    const auto input = std::ranges::find_if(op.inputs, [&](TensorId id) { return !graph.tensor(id).is_constant; });
    if (op.parameters > 0 && input != op.inputs.end() && std::ranges::count(kLayers, op.type) > 0)
      return graph.tensor(*input).spec.name;
  }
  return Error{ErrorCode::kUnsupported, "the model has no last layer with weights to replace: name a tensor with --cut"};
}

// [batch, tokens, width]
bool has_tokens(const GraphTensor& tensor) {
  const std::vector<std::int64_t>& shape = tensor.measured_shape;
  return shape.size() == 3 && shape[1] > 1 && shape[2] > 1;
}

// The last layer of a transformer without a classifier is a part of its last block.
Result<std::string> default_source(const Graph& graph) {
  TIDELINE_TRY(const std::string input, classifier_input(graph));
  const GraphTensor& output = graph.tensor(graph.outputs.front());
  return has_tokens(*tensor_named(graph, input)) && has_tokens(output) ? output.spec.name : input;
}

Result<std::string> source_of(const Model& model, const std::string& cut) {
  if (cut.empty()) return default_source(model.graph());
  if (const GraphTensor* tensor = tensor_named(model.graph(), cut); tensor != nullptr && !tensor->is_constant) return cut;
  TIDELINE_TRY(const Chain chain, make_chain(model.graph(), model.sha256(), {}));
  TIDELINE_TRY(const std::size_t place, find_cut(chain, cut, "a head"));
  return chain.cuts[place].tensors.front().name;
}

// The name of a float32 tensor with the values that `tensor` stands for.
Result<std::string> as_floats(const onnx::GraphProto& graph, NodeWriter& writer, const TensorSpec& tensor) {
  if (tensor.dtype == DType::kFloat32) return tensor.name;
  if (tensor.dtype == DType::kFloat16 || tensor.dtype == DType::kFloat64)
    return writer.cast(tensor.name, onnx::TensorProto::FLOAT);
  for (const onnx::NodeProto& node : graph.node()) {
    const std::string& type = node.op_type();
    if (node.input_size() == 0 || node.output_size() == 0) continue;
    if (type == "DynamicQuantizeLinear" && node.output(0) == tensor.name) return node.input(0);
    if (node.input(0) != tensor.name) continue;
    if (type == "DequantizeLinear") return node.output(0);
    // These read a tensor, its scale and its zero point first.
    if ((type.starts_with("QLinear") || type == "QGemm") && node.input_size() >= 3)
      return writer.add("DequantizeLinear", {node.input(0), node.input(1), node.input(2)});
  }
  return Error{ErrorCode::kUnsupported, fmt::format("'{}' is {} without a known scale: choose another tensor with --cut",
                                                    printable(tensor.name), to_string(tensor.dtype))};
}

}  // namespace

Result<Trunk> cut_trunk(Engine& engine, Model& model, const std::string& cut, const Control& control) {
  TIDELINE_TRY(const std::string bytes, model.onnx_bytes());
  TIDELINE_TRY(onnx::ModelProto proto, compression::parse_onnx(bytes));
  TIDELINE_CHECK_OK(probe_shapes(engine, model, {.cancel = &control.cancel}));
  Trunk trunk;
  TIDELINE_TRY(trunk.source, source_of(model, cut));
  const GraphTensor& source = *tensor_named(model.graph(), trunk.source);
  const std::vector<std::int64_t>& shape = source.measured_shape;
  const auto is_long = [](std::int64_t dim) { return dim > 1; };
  const std::ptrdiff_t long_dims = shape.empty() ? 0 : std::count_if(shape.begin() + 1, shape.end(), is_long);
  const bool has_positions = long_dims > 1 && shape.size() <= 4;
  std::optional<std::size_t> axis = channel_axis(model.graph(), proto.graph(), source);
  if (!axis && has_tokens(source)) axis = 2;
  if (has_positions && !axis)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the model does not show which axis of '{}', which is {}, has the channels: choose the output of a "
                             "convolution or of a pool with --cut",
                             printable(trunk.source), describe({"", source.spec.dtype, shape}))};
  if (has_positions ? *axis == 0 || !is_long(shape[*axis]) : long_dims != 1)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("a head reads a row of features, tokens, or a map of channels, height and width, but "
                             "'{}' is {}: choose another tensor with --cut",
                             printable(trunk.source), describe({"", source.spec.dtype, shape}))};
  trunk.features = has_positions ? shape[*axis] : *std::find_if(shape.begin() + 1, shape.end(), is_long);

  onnx::GraphProto& graph = *proto.mutable_graph();
  Names names(graph);
  NodeWriter writer(graph, names);
  TIDELINE_TRY(std::string row, as_floats(graph, writer, source.spec));
  if (has_positions && *axis != 1) {
    // A pool, because ReduceMean takes its axes differently from one opset to the next.
    onnx::NodeProto& transpose = writer.add_as(names.fresh("head_tokens"), "Transpose", {row});
    onnx::AttributeProto& order = *transpose.add_attribute();
    order.set_name("perm");
    order.set_type(onnx::AttributeProto::INTS);
    order.add_ints(0);
    order.add_ints(static_cast<std::int64_t>(*axis));
    for (std::size_t other = 1; other < shape.size(); ++other)
      if (other != *axis) order.add_ints(static_cast<std::int64_t>(other));
    row = transpose.output(0);
  }
  if (has_positions) row = writer.add_as(names.fresh("head_pool"), "GlobalAveragePool", {row}).output(0);
  trunk.output = writer.add_as(names.fresh("head_features"), "Flatten", {row}).output(0);
  graph.clear_output();
  onnx::ValueInfoProto& output = *graph.add_output();
  output.set_name(trunk.output);
  output.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  TIDELINE_TRY(trunk.onnx, compression::finish(proto));
  return trunk;
}

Result<std::string> join_head(const Trunk& trunk, std::span<const float> mean, float scale, std::string_view head) {
  TIDELINE_TRY(onnx::ModelProto proto, compression::parse_onnx(trunk.onnx));
  onnx::GraphProto& graph = *proto.mutable_graph();
  Names names(graph);
  NodeWriter writer(graph, names);
  const std::string mean_name = names.fresh("head_mean"), scale_name = names.fresh("head_scale");
  compression::set_floats(graph, mean_name, {trunk.features}, mean);
  compression::set_floats(graph, scale_name, {}, {&scale, 1});
  const std::string centred = writer.add_as(names.fresh("head_centred"), "Sub", {trunk.output, mean_name}).output(0);
  const std::string scaled = writer.add_as(names.fresh("head_input"), "Mul", {centred, scale_name}).output(0);
  graph.clear_output();
  return with_head(proto.SerializeAsString(), scaled, {trunk.features}, head, names.fresh("probabilities"));
}

}  // namespace tideline::train
