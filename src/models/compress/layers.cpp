#include "models/compress/layers.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>
#include <unordered_map>

#include <fmt/format.h>

#include "core/base/check.h"
#include "models/model/node_attributes.h"

namespace tideline::compression {
namespace {

// Operators that multiply by weights, and that no method changes.
constexpr std::array<std::string_view, 10> kOtherLayers{"ConvTranspose", "LSTM",        "GRU",         "RNN",
                                                        "Einsum",        "ConvInteger", "QLinearConv", "QLinearMatMul",
                                                        "MatMulInteger", "MatMulNBits"};

std::int64_t count_of(const Dims& dims) { return std::reduce(dims.begin(), dims.end(), std::int64_t{1}, std::multiplies<>()); }

std::optional<Layer::Kind> kind_of(const onnx::NodeProto& node) {
  if (!node.domain().empty() && node.domain() != "ai.onnx") return std::nullopt;
  if (node.input_size() < 2 || node.output_size() != 1) return std::nullopt;
  if (node.op_type() == "Conv") return Layer::Kind::kConv;
  if (node.op_type() == "Gemm") return Layer::Kind::kGemm;
  if (node.op_type() == "MatMul") return Layer::Kind::kMatMul;
  return std::nullopt;
}

bool is_plain_gemm(const onnx::NodeProto& node) {
  for (const char* factor : {"alpha", "beta"})
    if (const onnx::AttributeProto* found = find_attribute(node, factor); found != nullptr && found->f() != 1) return false;
  return integer_attribute(node, "transA", 0) == 0;
}

std::vector<float> transposed(std::span<const float> values, std::size_t rows, std::size_t columns) {
  std::vector<float> result(values.size());
  for (std::size_t row = 0; row < rows; ++row)
    for (std::size_t column = 0; column < columns; ++column) result[column * rows + row] = values[row * columns + column];
  return result;
}

class LayerFinder {
 public:
  explicit LayerFinder(const onnx::GraphProto& graph) : graph_(graph), uses_(count_uses(graph)) {
    for (const onnx::TensorProto& tensor : graph.initializer()) {
      initializers_[tensor.name()] = &tensor;
      constants_.insert(tensor.name());
    }
    for (const onnx::NodeProto& node : graph.node())
      if (!has_subgraph(node) &&
          std::ranges::all_of(node.input(), [&](const std::string& in) { return in.empty() || is_constant(in); }))
        constants_.insert(node.output().begin(), node.output().end());
  }

  Layers find() const {
    Layers layers;
    for (int i = 0; i < graph_.node_size(); ++i) {
      const onnx::NodeProto& node = graph_.node(i);
      if (node.output().empty() || is_constant(node.output(0))) continue;
      const std::string& name = node.name().empty() ? node.output(0) : node.name();
      const std::optional<Layer::Kind> kind = kind_of(node);
      if (!kind) {
        if (std::ranges::find(kOtherLayers, node.op_type()) != kOtherLayers.end() || is_embedding(node) || has_inner_layer(node))
          layers.unsupported.push_back({name, fmt::format("{} is not supported", node.op_type())});
        if (is_embedding(node)) layers.lookups.push_back(i);
        continue;
      }
      // A product of two activations has no weights.
      if (!is_constant(node.input(0)) && !is_constant(node.input(1))) continue;
      if (const std::string_view reason = obstacle(node, *kind); !reason.empty())
        layers.unsupported.push_back({name, std::string(reason)});
      else
        layers.found.push_back(describe(i, *kind, name));
    }
    return layers;
  }

 private:
  static bool has_subgraph(const onnx::NodeProto& node) {
    return std::ranges::any_of(node.attribute(), [](const onnx::AttributeProto& attribute) { return attribute.has_g(); });
  }
  static bool has_inner_layer(const onnx::NodeProto& node) {
    for (const onnx::AttributeProto& attribute : node.attribute())
      for (const onnx::NodeProto& inner : attribute.g().node())
        if (kind_of(inner)) return true;
    return false;
  }
  bool is_constant(const std::string& name) const { return constants_.contains(name); }
  const onnx::TensorProto* initializer(const std::string& name) const {
    const auto found = initializers_.find(name);
    return found == initializers_.end() ? nullptr : found->second;
  }
  bool is_embedding(const onnx::NodeProto& node) const {
    const onnx::TensorProto* table = node.op_type() == "Gather" && node.input_size() == 2 ? initializer(node.input(0)) : nullptr;
    return table != nullptr && table->dims_size() == 2 && table->data_type() == onnx::TensorProto::FLOAT;
  }

  std::string_view obstacle(const onnx::NodeProto& node, Layer::Kind kind) const {
    if (!is_constant(node.input(1))) return "its weights are its first operand";
    const onnx::TensorProto* weight = initializer(node.input(1));
    if (weight == nullptr) return "its weights are computed, or already compressed";
    if (weight->data_type() != onnx::TensorProto::FLOAT) return "its weights are not float32";
    if (uses_.at(weight->name()) != 1) return "it shares its weights with another node";
    if (count_of(dims_of(*weight)) == 0) return "it has no weights";
    if (kind == Layer::Kind::kConv ? weight->dims_size() < 3 : weight->dims_size() != 2) return "its weights are not a matrix";
    if (kind == Layer::Kind::kGemm && !is_plain_gemm(node)) return "it scales or transposes its input";
    return {};
  }

  Layer describe(int index, Layer::Kind kind, const std::string& name) const {
    const onnx::NodeProto& node = graph_.node(index);
    Layer layer{
        .kind = kind, .node = index, .name = name, .input = node.input(0), .output = node.output(0), .weight = node.input(1)};
    layer.shape = dims_of(*initializer(layer.weight));
    layer.output_axis = kind == Layer::Kind::kConv || integer_attribute(node, "transB", 0) != 0 ? 0 : 1;
    layer.groups = integer_attribute(node, "group", 1);
    const onnx::TensorProto* bias = node.input_size() > 2 ? initializer(node.input(2)) : nullptr;
    if (bias != nullptr && bias->data_type() == onnx::TensorProto::FLOAT && dims_of(*bias) == Dims{layer.outputs()} &&
        uses_.at(bias->name()) == 1)
      layer.bias = bias->name();
    return layer;
  }

  const onnx::GraphProto& graph_;
  std::map<std::string, std::size_t, std::less<>> uses_;
  std::unordered_map<std::string, const onnx::TensorProto*> initializers_;
  std::unordered_set<std::string> constants_;
};

}  // namespace

std::int64_t Layer::weights() const { return count_of(shape); }

Layers find_layers(const onnx::GraphProto& graph) { return LayerFinder(graph).find(); }

std::vector<float> weight_rows(const onnx::GraphProto& graph, const Layer& layer) {
  const onnx::TensorProto* weight = find_initializer(graph, layer.weight);
  TIDELINE_CHECK(weight != nullptr);
  std::vector<float> values = floats_of(*weight);
  if (layer.output_axis == 0) return values;
  return transposed(values, layer.fan_in(), layer.outputs());
}

void set_weight_rows(onnx::GraphProto& graph, const Layer& layer, std::span<const float> rows) {
  TIDELINE_CHECK(static_cast<std::int64_t>(rows.size()) == layer.weights());
  if (layer.output_axis == 0) return set_floats(graph, layer.weight, layer.shape, rows);
  set_floats(graph, layer.weight, layer.shape, transposed(rows, layer.outputs(), layer.fan_in()));
}

}  // namespace tideline::compression
