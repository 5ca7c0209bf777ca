#include "models/compress/normalise.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <unordered_map>

#include "models/compress/constants.h"
#include "models/compress/layers.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline::compression {
namespace {

// From this version of the format on, an initialiser need not be listed as an input.
constexpr std::int64_t kFirstIrWithConstants = 4;
constexpr float kDefaultEpsilon = 1e-5F;

float float_attribute(const onnx::NodeProto& node, std::string_view name, float fallback) {
  const onnx::AttributeProto* found = find_attribute(node, name);
  return found == nullptr ? fallback : found->f();
}

void remove_attribute(onnx::NodeProto& node, std::string_view name) {
  auto& all = *node.mutable_attribute();
  if (const auto found = std::ranges::find(all, name, &onnx::AttributeProto::name); found != all.end()) all.erase(found);
}

// Moves a Gemm's factor into its operand, if that is a float32 initialiser of its own.
void fold_factor(onnx::GraphProto& graph, onnx::NodeProto& node, std::string_view factor, int operand,
                 const std::map<std::string, std::size_t, std::less<>>& uses) {
  const float value = float_attribute(node, factor, 1);
  if (operand >= node.input_size() || node.input(operand).empty()) return remove_attribute(node, factor);
  const onnx::TensorProto* tensor = find_initializer(graph, node.input(operand));
  if (value == 1 || tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT || uses.at(tensor->name()) != 1) return;
  std::vector<float> values = floats_of(*tensor);
  for (float& each : values) each *= value;
  set_floats(graph, node.input(operand), dims_of(*tensor), values);
  remove_attribute(node, factor);
}

// Leaves y = x W + b of each Gemm with weights.
void simplify_gemms(onnx::GraphProto& graph) {
  const auto uses = count_uses(graph);
  Names names(graph);
  for (int i = graph.node_size() - 1; i >= 0; --i) {
    onnx::NodeProto& node = *graph.mutable_node(i);
    if (node.op_type() != "Gemm" || node.input_size() < 2 || find_initializer(graph, node.input(1)) == nullptr) continue;
    fold_factor(graph, node, "alpha", 1, uses);
    fold_factor(graph, node, "beta", 2, uses);
    if (integer_attribute(node, "transA", 0) == 0) continue;
    remove_attribute(node, "transA");
    const std::string transposed = names.fresh(node.input(0) + ".transposed");
    add_node(graph, "Transpose", {node.input(0)}, transposed);
    node.set_input(0, transposed);
  }
}

// The tensor's value for each channel of the layer's output, to which it is broadcast; nothing if it varies along another axis.
std::optional<std::vector<float>> broadcast_values(const onnx::GraphProto& graph, const std::string& name, const Layer& layer) {
  const onnx::TensorProto* tensor = find_initializer(graph, name);
  if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT) return std::nullopt;
  // The output has the rank of the weights, and its channels in dimension 1.
  const Dims dims = dims_of(*tensor);
  const std::size_t from_end = layer.shape.size() - 1;
  if (dims.size() > layer.shape.size()) return std::nullopt;
  std::vector<float> values = floats_of(*tensor);
  if (values.size() == 1) return std::vector<float>(layer.outputs(), values[0]);
  if (std::ssize(values) != layer.outputs() || dims.size() < from_end || dims[dims.size() - from_end] != layer.outputs())
    return std::nullopt;
  return values;
}

// A Gemm's third input may have any shape that broadcasts, or be an activation. What is no bias becomes an Add behind it.
void state_biases(onnx::GraphProto& graph) {
  Names names(graph);
  for (const Layer& layer : find_layers(graph).found) {
    onnx::NodeProto& node = *graph.mutable_node(layer.node);
    if (layer.kind != Layer::Kind::kGemm || !layer.bias.empty() || node.input_size() < 3 || node.input(2).empty()) continue;
    const std::string addend = node.input(2);
    node.set_input(2, names.fresh(layer.weight + ".bias"));
    const std::optional<std::vector<float>> bias = broadcast_values(graph, addend, layer);
    set_floats(graph, node.input(2), {layer.outputs()}, bias.value_or(std::vector<float>(layer.outputs())));
    if (bias) continue;
    node.set_output(0, names.fresh(layer.output + ".product"));
    add_node(graph, "Add", {node.output(0), addend}, layer.output).set_name(names.fresh(layer.output + "/Add"));
  }
}

// y = scale x + shift, for each output channel.
struct Affine {
  std::vector<float> scale, shift;
};

std::optional<std::vector<float>> channel_values(const onnx::GraphProto& graph, const std::string& name, std::int64_t channels) {
  const onnx::TensorProto* tensor = find_initializer(graph, name);
  if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT) return std::nullopt;
  std::vector<float> values = floats_of(*tensor);
  if (static_cast<std::int64_t>(values.size()) != channels) return std::nullopt;
  return values;
}

std::optional<Affine> batch_normalisation(const onnx::GraphProto& graph, const onnx::NodeProto& node, const Layer& layer) {
  if (node.input_size() != 5 || node.input(0) != layer.output || integer_attribute(node, "training_mode", 0) != 0)
    return std::nullopt;
  const auto scale = channel_values(graph, node.input(1), layer.outputs());
  const auto shift = channel_values(graph, node.input(2), layer.outputs());
  const auto mean = channel_values(graph, node.input(3), layer.outputs());
  const auto variance = channel_values(graph, node.input(4), layer.outputs());
  if (!scale || !shift || !mean || !variance) return std::nullopt;
  Affine affine{*scale, *shift};
  for (std::size_t c = 0; c < affine.scale.size(); ++c) {
    affine.scale[c] /= std::sqrt((*variance)[c] + float_attribute(node, "epsilon", kDefaultEpsilon));
    affine.shift[c] -= affine.scale[c] * (*mean)[c];
  }
  return affine;
}

// An Add or Mul by one constant, or by one for each channel.
std::optional<Affine> channel_arithmetic(const onnx::GraphProto& graph, const onnx::NodeProto& node, const Layer& layer) {
  if (node.input_size() != 2) return std::nullopt;
  const std::string& other = node.input(node.input(0) == layer.output ? 1 : 0);
  const auto values = broadcast_values(graph, other, layer);
  if (!values) return std::nullopt;
  if (node.op_type() == "Mul") return Affine{*values, std::vector<float>(values->size(), 0)};
  return Affine{std::vector<float>(values->size(), 1), *values};
}

void fold_into(onnx::GraphProto& graph, const Layer& layer, Affine affine, Names& names) {
  std::vector<float> rows = weight_rows(graph, layer);
  const auto fan_in = static_cast<std::size_t>(layer.fan_in());
  for (std::size_t i = 0; i < rows.size(); ++i) rows[i] *= affine.scale[i / fan_in];
  set_weight_rows(graph, layer, rows);
  std::string bias = layer.bias;
  if (bias.empty()) {
    bias = names.fresh(layer.weight + ".bias");
    onnx::NodeProto& node = *graph.mutable_node(layer.node);
    if (node.input_size() == 2) node.add_input();
    node.set_input(2, bias);
  } else {
    const std::vector<float> old = floats_of(*find_initializer(graph, bias));
    for (std::size_t c = 0; c < old.size(); ++c) affine.shift[c] += affine.scale[c] * old[c];
  }
  set_floats(graph, bias, {layer.outputs()}, affine.shift);
}

// Folds one node into each layer. Whether there was any.
bool fold_followers(onnx::GraphProto& graph) {
  const auto uses = count_uses(graph);
  std::unordered_map<std::string, int> reader;
  for (int i = 0; i < graph.node_size(); ++i)
    for (const std::string& input : graph.node(i).input()) reader[input] = i;
  Names names(graph);
  bool has_folded = false;
  for (const Layer& layer : find_layers(graph).found) {
    const onnx::NodeProto& own = graph.node(layer.node);
    const bool has_other_bias = layer.bias.empty() && own.input_size() > 2 && !own.input(2).empty();
    if (layer.kind == Layer::Kind::kMatMul || has_other_bias || !reader.contains(layer.output) || uses.at(layer.output) != 1)
      continue;
    onnx::NodeProto& next = *graph.mutable_node(reader.at(layer.output));
    if (next.output_size() != 1 || !next.domain().empty()) continue;
    std::optional<Affine> affine;
    if (next.op_type() == "BatchNormalization") affine = batch_normalisation(graph, next, layer);
    if (next.op_type() == "Add" || next.op_type() == "Mul") affine = channel_arithmetic(graph, next, layer);
    if (!affine) continue;
    fold_into(graph, layer, std::move(*affine), names);
    graph.mutable_node(layer.node)->set_output(0, next.output(0));
    next.Clear();
    has_folded = true;
  }
  return has_folded;
}

// The FLOPs of a convolution are counted from this attribute once its weight is computed.
void state_kernel_shapes(onnx::GraphProto& graph) {
  for (const Layer& layer : find_layers(graph).found)
    if (onnx::NodeProto& node = *graph.mutable_node(layer.node);
        layer.kind == Layer::Kind::kConv && find_attribute(node, "kernel_shape") == nullptr)
      set_attribute(node, "kernel_shape", Dims(layer.shape.begin() + 2, layer.shape.end()));
}

}  // namespace

Status normalise(onnx::ModelProto& model, Engine& engine) {
  model.set_ir_version(std::max(model.ir_version(), kFirstIrWithConstants));
  onnx::GraphProto& graph = *model.mutable_graph();
  TIDELINE_CHECK_OK(store_constants(model, engine));
  copy_shared_constants(graph);
  simplify_gemms(graph);
  state_biases(graph);
  state_kernel_shapes(graph);
  while (fold_followers(graph)) {
  }
  return {};
}

}  // namespace tideline::compression
