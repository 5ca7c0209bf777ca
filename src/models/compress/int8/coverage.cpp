#include "models/compress/int8/coverage.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <ranges>
#include <unordered_map>

#include "models/model/node_attributes.h"

namespace tideline::compression {
namespace {

constexpr std::array<std::string_view, 10> kMovingOps{"MaxPool",   "Reshape", "Flatten", "Transpose", "Squeeze",
                                                      "Unsqueeze", "Slice",   "Split",   "Identity",  "Dropout"};

bool is_standard(const onnx::NodeProto& node) {
  return (node.domain().empty() || node.domain() == "ai.onnx") && !node.input().empty() && !node.output().empty();
}

std::string_view text_attribute(const onnx::NodeProto& node, std::string_view name, std::string_view fallback) {
  const onnx::AttributeProto* found = find_attribute(node, name);
  return found == nullptr ? fallback : found->s();
}

// How many of its first inputs ONNX Runtime's integer kernel for the node takes as activations; 0: there is no such kernel.
int integer_operands(const onnx::NodeProto& node) {
  if (!is_standard(node)) return 0;
  const std::string& type = node.op_type();
  if (type == "Add" || type == "Mul" || type == "Concat" || (type == "Sum" && node.input_size() == 2)) return node.input_size();
  if (type == "AveragePool") return integer_attribute(node, "ceil_mode", 0) == 0 && !find_attribute(node, "dilations") ? 1 : 0;
  return type == "GlobalAveragePool" || type == "LeakyRelu" || type == "Sigmoid" || moves_values(node) ? 1 : 0;
}

class CoverageFinder {
 public:
  CoverageFinder(const onnx::GraphProto& graph, const TensorNames& excluded)
      : graph_(graph), excluded_(excluded), uses_(count_uses(graph)) {
    for (int i = 0; i < graph.node_size(); ++i) {
      const onnx::NodeProto& node = graph.node(i);
      for (const std::string& input : node.input()) reader_[input] = i;
      // ONNX Runtime merges two quantisations in a row into one with another scale, but not across a cut.
      if (node.op_type() == "QuantizeLinear" && is_standard(node)) quantised_.insert(node.input(0));
      if (node.op_type() == "DequantizeLinear" && is_standard(node)) quantised_.insert(node.output(0));
    }
  }

  Coverage find() const {
    Layers layers = find_layers(graph_);
    Coverage coverage{.kept = std::move(layers.unsupported)};
    auto next = layers.found.begin();
    for (int i = 0; i < graph_.node_size(); ++i) {
      const bool is_layer = next != layers.found.end() && next->node == i;
      const int operands = is_layer ? 1 : integer_operands(graph_.node(i));
      if (operands == 0) continue;
      IntegerOp op = describe(i, operands);
      if (is_layer) op.layer = *next++;
      if (const std::string_view reason = obstacle(op); reason.empty())
        coverage.ops.push_back(std::move(op));
      else if (is_layer)
        coverage.kept.push_back({op.layer->name, std::string(reason)});
    }
    for (const IntegerOp& op : coverage.ops)
      if (op.layer) coverage.before_layers.insert(op.layer->input);
    for (const onnx::NodeProto& node : std::views::reverse(graph_.node()))
      if (std::ranges::any_of(node.output(),
                              [&](const auto& name) { return !name.empty() && coverage.before_layers.contains(name); }))
        coverage.before_layers.insert(node.input().begin(), node.input().end());
    return coverage;
  }

 private:
  IntegerOp describe(int index, int operands) const {
    const onnx::NodeProto& node = graph_.node(index);
    IntegerOp op{.node = index, .moves_values = moves_values(node), .results = {node.output(0)}};
    op.inputs.assign(node.input().begin(), node.input().begin() + operands);
    if (node.op_type() == "Split") op.results.assign(node.output().begin(), node.output().end());
    const auto reader = reader_.find(node.output(0));
    if (op.moves_values || reader == reader_.end() || uses_.at(node.output(0)) != 1) return op;
    if (const onnx::NodeProto& follower = graph_.node(reader->second); clips_from_zero(follower)) {
      op.activation = reader->second;
      op.results = {follower.output(0)};
    }
    return op;
  }

  std::optional<float> bound(const onnx::NodeProto& clip, int position) const {
    const onnx::TensorProto* tensor = position < clip.input_size() ? find_initializer(graph_, clip.input(position)) : nullptr;
    if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT) return std::nullopt;
    const std::vector<float> values = floats_of(*tensor);
    return values.size() == 1 ? std::optional(values[0]) : std::nullopt;
  }

  // Only such bounds are the ends of a grid exactly.
  bool clips_from_zero(const onnx::NodeProto& node) const {
    if (!is_standard(node)) return false;
    if (node.op_type() != "Clip") return node.op_type() == "Relu";
    return bound(node, 1) == 0.0F && (node.input_size() < 3 || node.input(2).empty() || bound(node, 2) > 0.0F);
  }

  bool is_finite(const std::string& initializer) const {
    return initializer.empty() || std::ranges::all_of(floats_of(*find_initializer(graph_, initializer)),
                                                      [](float value) { return std::isfinite(value); });
  }

  std::string_view obstacle(const IntegerOp& op) const {
    const auto touches = [&](const TensorNames& names) {
      const auto is_named = [&](const std::string& name) { return names.contains(name); };
      return std::ranges::any_of(op.inputs, is_named) || std::ranges::any_of(op.results, is_named);
    };
    if (touches(excluded_)) return "its input or output is not finite on some samples";
    if (touches(quantised_)) return "its input or output is already quantised";
    const onnx::NodeProto& node = graph_.node(op.node);
    if (!op.layer) return op.results.size() == 1 && node.output_size() > 1 && uses_.contains(node.output(1)) ? "two outputs" : "";
    if (op.layer->bias.empty() && node.input_size() > 2 && !node.input(2).empty()) return "its bias is computed";
    return is_finite(op.layer->weight) && is_finite(op.layer->bias) ? "" : "its weights are not finite";
  }

  const onnx::GraphProto& graph_;
  const TensorNames& excluded_;
  std::map<std::string, std::size_t, std::less<>> uses_;
  std::unordered_map<std::string, int> reader_;  // the last
  TensorNames quantised_;
};

}  // namespace

bool moves_values(const onnx::NodeProto& node) {
  if (!is_standard(node)) return false;
  if (node.op_type() != "Resize") return std::ranges::find(kMovingOps, node.op_type()) != kMovingOps.end();
  return text_attribute(node, "mode", "nearest") == "nearest" &&
         text_attribute(node, "coordinate_transformation_mode", "") != "tf_crop_and_resize";
}

Coverage find_coverage(const onnx::GraphProto& graph, const TensorNames& excluded) {
  return CoverageFinder(graph, excluded).find();
}

Selection select_integer_ops(const Coverage& coverage, const std::set<int>& float_nodes) {
  TensorNames available;
  for (const IntegerOp& op : coverage.ops)
    if (op.layer && !float_nodes.contains(op.node)) available.insert(op.layer->input);
  std::vector<const IntegerOp*> reached;
  for (const IntegerOp& op : coverage.ops) {
    if (float_nodes.contains(op.node) ||
        !std::ranges::all_of(op.inputs, [&](const auto& name) { return available.contains(name); }))
      continue;
    reached.push_back(&op);
    available.insert(op.results.begin(), op.results.end());
  }

  Selection selection;
  TensorNames wanted;
  for (const IntegerOp* op : std::views::reverse(reached)) {
    if (!op->layer && std::ranges::none_of(op->results, [&](const auto& name) { return wanted.contains(name); })) continue;
    selection.ops.push_back(op);
    wanted.insert(op->inputs.begin(), op->inputs.end());
  }
  std::ranges::reverse(selection.ops);
  for (const IntegerOp* op : selection.ops) {
    for (const std::string& input : op->inputs) selection.grid_source.emplace(input, input);
    if (op->layer && op->layer->kind != Layer::Kind::kConv && !wanted.contains(op->results[0])) continue;
    for (const std::string& result : op->results)
      selection.grid_source.emplace(result, op->moves_values ? selection.grid_source.at(op->inputs[0]) : result);
  }
  return selection;
}

std::vector<std::string> last_results(const Coverage& coverage) {
  std::vector<std::string> results;
  for (const IntegerOp& op : coverage.ops)
    if (op.layer && !coverage.before_layers.contains(op.results[0])) results.push_back(op.results[0]);
  return results;
}

}  // namespace tideline::compression
