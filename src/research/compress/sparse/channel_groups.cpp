#include "research/compress/sparse/channel_groups.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <unordered_map>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/node_attributes.h"

namespace tideline::compression {
namespace {

using std::string_view_literals::operator""sv;

// Each element of the output depends on the same element of the inputs, after broadcasting.
constexpr std::array kElementwiseOps{"Abs"sv, "Add"sv,     "Celu"sv,        "Clip"sv,      "Div"sv,      "Dropout"sv,   "Elu"sv,
                                     "Erf"sv, "Gelu"sv,    "HardSigmoid"sv, "HardSwish"sv, "Identity"sv, "LeakyRelu"sv, "Max"sv,
                                     "Min"sv, "Mish"sv,    "Mul"sv,         "Neg"sv,       "PRelu"sv,    "Relu"sv,      "Selu"sv,
                                     "Sub"sv, "Sigmoid"sv, "Softplus"sv,    "Softsign"sv,  "Sum"sv,      "Tanh"sv};
// Dimension 1 has the channels, and each is computed from itself alone.
constexpr std::array kPoolOps{"AveragePool"sv, "GlobalAveragePool"sv, "GlobalMaxPool"sv, "LpPool"sv, "MaxPool"sv};
constexpr std::array kChannelNormOps{"BatchNormalization"sv, "InstanceNormalization"sv};

bool is_among(std::string_view type, std::span<const std::string_view> types) {
  return std::ranges::find(types, type) != types.end();
}

Dims integers_of(const onnx::TensorProto* tensor) {
  if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::INT64) return {};
  if (tensor->raw_data().empty()) return {tensor->int64_data().begin(), tensor->int64_data().end()};
  Dims values(tensor->raw_data().size() / sizeof(std::int64_t));
  std::memcpy(values.data(), tensor->raw_data().data(), values.size() * sizeof(std::int64_t));
  return values;
}

class ChannelTracer {
 public:
  ChannelTracer(const onnx::GraphProto& graph, std::span<const Layer> layers, const Graph& measured)
      : graph_(graph), layers_(layers) {
    for (const GraphTensor& tensor : measured.tensors)
      if (tensor.is_measured) shapes_[tensor.spec.name] = tensor.measured_shape;
    for (const onnx::TensorProto& tensor : graph.initializer()) initializers_[tensor.name()] = &tensor;
    for (const onnx::NodeProto& node : graph.node())
      for (const std::string& input : node.input()) readers_[input].push_back(&node);
  }

  std::vector<ChannelGroup> trace() {
    const auto uses = count_uses(graph_);
    std::size_t layer = 0;
    for (int n = 0; n < graph_.node_size(); ++n) {
      const onnx::NodeProto& node = graph_.node(n);
      if (layer < layers_.size() && layers_[layer].node == n) {
        trace_layer(layer++);
      } else if (!follow(n, uses)) {
        for (const std::string& input : node.input()) keep(input, reaches(node));
      }
    }
    for (const onnx::ValueInfoProto& output : graph_.output()) keep(output.name(), "its channels are an output of the model");
    for (const auto& [name, count] : uses)
      if (count > readers_[name].size()) keep(name, "a subgraph reads its channels");
    std::erase_if(groups_, [](const ChannelGroup& group) { return group.writers.empty(); });
    return std::move(groups_);
  }

 private:
  // Dimension `axis` of a tensor has `run` elements for each channel of the group.
  struct Place {
    std::size_t group = 0;
    std::size_t axis = 0;
    std::size_t run = 1;
  };

  static std::string reaches(const onnx::NodeProto& node) {
    return fmt::format("its channels reach the {} '{}'", printable(node.op_type()),
                       printable(node.name().empty() && !node.output().empty() ? node.output(0) : node.name()));
  }
  const Dims* shape(const std::string& name) const {
    const auto found = shapes_.find(name);
    return found == shapes_.end() ? nullptr : &found->second;
  }
  const onnx::TensorProto* initializer(const onnx::NodeProto& node, int input) const {
    const auto found = input < node.input_size() ? initializers_.find(node.input(input)) : initializers_.end();
    return found == initializers_.end() ? nullptr : found->second;
  }
  std::optional<Place> place(const std::string& name) const {
    const auto found = places_.find(name);
    return found == places_.end() ? std::nullopt : std::optional(found->second);
  }
  void keep_group(std::size_t group, const std::string& why) {
    if (groups_[group].obstacle.empty()) groups_[group].obstacle = why;
  }
  void keep(const std::string& tensor, const std::string& why) {
    if (const std::optional<Place> at = place(tensor)) keep_group(at->group, why);
  }

  void merge(std::size_t into, std::size_t from) {
    if (into == from) return;
    const ChannelGroup moved = std::exchange(groups_[from], {});
    const auto append = [](auto& to, const auto& more) { to.insert(to.end(), more.begin(), more.end()); };
    append(groups_[into].writers, moved.writers);
    append(groups_[into].readers, moved.readers);
    append(groups_[into].parameters, moved.parameters);
    append(groups_[into].flattens, moved.flattens);
    keep_group(into, moved.obstacle);
    for (auto& [name, at] : places_)
      if (at.group == from) at.group = into;
  }

  void trace_layer(std::size_t index) {
    const Layer& layer = layers_[index];
    const onnx::NodeProto& node = graph_.node(layer.node);
    const bool is_conv = layer.kind == Layer::Kind::kConv;
    const Dims* output = shape(layer.output);
    std::optional<Place> from = place(layer.input);
    if (from &&
        (output == nullptr || (is_conv ? from->axis != 1 || from->run != 1 : from->axis + 1 != shape(layer.input)->size()))) {
      keep_group(from->group, reaches(node));
      from.reset();
    }
    const bool is_depthwise = from && layer.groups > 1 && layer.groups == layer.outputs() && layer.shape[1] == 1;
    if (from && layer.groups == 1) groups_[from->group].readers.push_back({index, is_conv ? 0 : from->run});
    if (from && layer.groups > 1 && !is_depthwise) keep_group(from->group, "a grouped convolution reads its channels");

    const std::size_t group = is_depthwise ? from->group : groups_.size();
    if (!is_depthwise) groups_.push_back({.channels = static_cast<std::size_t>(layer.outputs())});
    groups_[group].writers.push_back(index);
    if (layer.groups > 1 && !is_depthwise) keep_group(group, "it is a grouped convolution whose input channels must stay");
    if (output == nullptr || output->empty()) return keep_group(group, "the shape of its output is not known");
    const Place made{group, is_conv ? 1 : output->size() - 1};
    places_[layer.output] = made;
    if (node.input_size() < 3 || node.input(2).empty()) return;
    keep(node.input(2), reaches(node));
    if (!add_operand(layer.node, 2, {group, is_conv ? 0 : made.axis}, is_conv ? 1 : output->size()))
      keep_group(group, "its bias is computed");
  }

  // For an input that is broadcast to `rank` dimensions and carries no channels: whether it fits fewer of them.
  bool add_operand(int n, int input, const Place& at, std::size_t rank) {
    const onnx::NodeProto& node = graph_.node(n);
    const Dims* dims = shape(node.input(input));
    if (dims == nullptr) return false;
    if (dims->size() + at.axis < rank) return true;
    const std::size_t axis = dims->size() + at.axis - rank;
    if ((*dims)[axis] == 1) return true;
    const onnx::TensorProto* tensor = initializer(node, input);
    if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT) return false;
    groups_[at.group].parameters.push_back({n, input, axis});
    return true;
  }

  bool follow_elementwise(int n, const Dims& output) {
    const onnx::NodeProto& node = graph_.node(n);
    std::optional<Place> made;
    std::vector<int> others;
    for (int i = 0; i < node.input_size(); ++i) {
      if (node.input(i).empty()) continue;
      std::optional<Place> at = place(node.input(i));
      // A single channel is never removed, and may be broadcast over those of another input.
      if (!at || groups_[at->group].channels == 1) {
        others.push_back(i);
        continue;
      }
      at->axis += output.size() - shape(node.input(i))->size();
      if (made && (made->axis != at->axis || made->run != at->run)) return false;
      if (made) merge(made->group, at->group);
      if (!made) made = at;
    }
    if (!made || !std::ranges::all_of(others, [&](int i) { return add_operand(n, i, *made, output.size()); })) return false;
    places_[node.output(0)] = *made;
    return true;
  }

  // Whether a node with its channels in dimension 1 changes only the dimensions behind it.
  bool is_spatial(const onnx::NodeProto& node, const Dims& input, const Dims& output) const {
    const std::string& type = node.op_type();
    const auto listed = [&](std::string_view name) {
      const onnx::AttributeProto* found = find_attribute(node, name);
      return found != nullptr ? Dims(found->ints().begin(), found->ints().end()) : integers_of(initializer(node, 1));
    };
    const std::int64_t rank = std::ssize(input);
    if (output.size() < 2 || output[1] != input[1]) return false;
    if (type == "ReduceMean" || type == "ReduceMax") {
      const Dims axes = listed("axes");
      return !axes.empty() && std::ranges::all_of(axes, [&](std::int64_t axis) { return (axis + rank) % rank >= 2; });
    }
    if (type == "Pad") {
      const Dims pads = listed("pads");
      return node.input_size() < 4 && std::ssize(pads) == 2 * rank && pads[1] == 0 && pads[rank + 1] == 0;
    }
    // With sizes instead of scales, Resize names the number of channels.
    if (type == "Resize" || type == "Upsample") return node.input_size() < 4 || node.input(3).empty();
    return is_among(type, kPoolOps);
  }

  bool gives_only_batch_size(const onnx::NodeProto& shape_node) {
    return shape_node.attribute().empty() &&
           std::ranges::all_of(readers_[shape_node.output(0)], [&](const onnx::NodeProto* reader) {
             return reader->op_type() == "Gather" && integers_of(initializer(*reader, 1)) == Dims{0};
           });
  }

  // Passes the channels on to the node's output; false if they must stay for its sake.
  bool follow(int n, const std::map<std::string, std::size_t, std::less<>>& uses) {
    const onnx::NodeProto& node = graph_.node(n);
    const std::string& type = node.op_type();
    if ((!node.domain().empty() && node.domain() != "ai.onnx") || node.input().empty() || node.output().empty()) return false;
    if (std::any_of(node.output().begin() + 1, node.output().end(), [&](const std::string& out) { return uses.contains(out); }))
      return false;
    const Dims* output = shape(node.output(0));
    if (output != nullptr && is_among(type, kElementwiseOps)) return follow_elementwise(n, *output);

    std::optional<Place> at = place(node.input(0));
    if (!at ||
        std::any_of(node.input().begin() + 1, node.input().end(), [&](const std::string& in) { return places_.contains(in); }))
      return false;
    if (type == "Shape") return at->axis != 0 && gives_only_batch_size(node);
    if (output == nullptr) return false;
    const Dims& input = *shape(node.input(0));
    if (const onnx::AttributeProto* order = type == "Transpose" ? find_attribute(node, "perm") : nullptr) {
      at->axis = std::ranges::find(order->ints(), static_cast<std::int64_t>(at->axis)) - order->ints().begin();
      if (at->axis >= output->size()) return false;
    } else if (at->axis == 1 && (type == "Flatten" || type == "Reshape" || type == "Squeeze")) {
      if (output->size() != 2 || (*output)[0] != input[0] || (*output)[1] == 0) return false;
      at->run = (*output)[1] / groups_[at->group].channels;
      if (type != "Flatten") groups_[at->group].flattens.push_back(n);
    } else if (at->axis == 1 && is_among(type, kChannelNormOps)) {
      for (int i = 1; i < node.input_size(); ++i)
        if (!add_operand(n, i, {at->group, 0}, 1)) return false;
    } else if (at->axis != 1 || !is_spatial(node, input, *output)) {
      return false;
    }
    places_[node.output(0)] = *at;
    return true;
  }

  const onnx::GraphProto& graph_;
  const std::span<const Layer> layers_;
  std::unordered_map<std::string, Dims> shapes_;
  std::unordered_map<std::string, const onnx::TensorProto*> initializers_;
  std::unordered_map<std::string, std::vector<const onnx::NodeProto*>> readers_;
  std::unordered_map<std::string, Place> places_;  // only of tensors with a shape
  std::vector<ChannelGroup> groups_;
};

}  // namespace

std::vector<ChannelGroup> find_channel_groups(const onnx::GraphProto& graph, std::span<const Layer> layers,
                                              const Graph& measured) {
  return ChannelTracer(graph, layers, measured).trace();
}

}  // namespace tideline::compression
