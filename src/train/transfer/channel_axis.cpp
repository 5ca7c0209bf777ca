#include "train/transfer/channel_axis.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "models/compress/graph_edit.h"

namespace tideline::train {
namespace {

using ChannelAxis = std::optional<std::size_t>;
using MeasuredShape = std::vector<std::int64_t>;

constexpr std::array<std::string_view, 8> kChannelsFirst{"Conv",    "ConvInteger", "ConvTranspose",     "QLinearConv",
                                                         "MaxPool", "AveragePool", "GlobalAveragePool", "GlobalMaxPool"};
constexpr std::array<std::string_view, 4> kChannelsLast{"MatMul", "MatMulInteger", "QLinearMatMul", "MatMulNBits"};

ChannelAxis axis_after_transpose(const onnx::GraphProto& proto, const GraphTensor& output, std::size_t axis) {
  for (const onnx::NodeProto& node : proto.node()) {
    if (node.output_size() != 1 || node.output(0) != output.spec.name) continue;
    for (const onnx::AttributeProto& attribute : node.attribute())
      if (attribute.name() == "perm")
        return std::ranges::find(attribute.ints(), static_cast<std::int64_t>(axis)) - attribute.ints().begin();
    return output.measured_shape.size() - 1 - axis;
  }
  return std::nullopt;
}

// The axis with the same length and the same stride.
ChannelAxis axis_after_reshape(const MeasuredShape& from, std::size_t axis, const MeasuredShape& to) {
  const auto stride = [](const MeasuredShape& shape, std::size_t of) {
    std::uint64_t product = 1;
    for (std::size_t k = of + 1; k < shape.size(); ++k) product *= static_cast<std::uint64_t>(shape[k]);
    return product;
  };
  for (std::size_t k = 1; k < to.size() && axis < from.size(); ++k)
    if (to[k] == from[axis] && stride(to, k) == stride(from, axis)) return k;
  return std::nullopt;
}

}  // namespace

std::optional<std::size_t> channel_axis(const Graph& graph, const onnx::GraphProto& proto, const GraphTensor& tensor) {
  std::map<const GraphTensor*, ChannelAxis> axes;
  // A channel shuffle divides the axis, and then returns to an earlier shape.
  std::map<MeasuredShape, ChannelAxis> latest_of_shape;
  for (const Op& op : graph.ops) {
    if (op.is_constant || op.inputs.empty() || op.outputs.empty()) continue;
    const GraphTensor &input = graph.tensor(op.inputs.front()), &first = graph.tensor(op.outputs.front());
    const MeasuredShape& shape = first.measured_shape;
    if (shape.size() < 3) continue;
    const ChannelAxis before = axes[&input];
    ChannelAxis axis;
    if (op.domain.empty() && std::ranges::count(kChannelsFirst, op.type) > 0) {
      axis = axes[&input] = 1;
    } else if (op.parameters > 0 && !input.is_constant && std::ranges::count(kChannelsLast, op.type) > 0) {
      axis = shape.size() - 1;
      if (!before) axes[&input] = axis;
    } else if (op.type == "Transpose") {
      if (before) axis = axis_after_transpose(proto, first, *before);
    } else if (op.type == "Reshape" || op.type == "Squeeze" || op.type == "Unsqueeze") {
      axis = before ? axis_after_reshape(input.measured_shape, *before, shape) : latest_of_shape[shape];
    } else if (op.type != "Einsum") {
      std::set<std::size_t> stated;
      for (const TensorId id : op.inputs)
        if (const GraphTensor& each = graph.tensor(id); each.measured_shape.size() == shape.size() && axes[&each])
          stated.insert(*axes[&each]);
      if (stated.size() == 1) axis = *stated.begin();
    }
    if (!axis || *axis >= shape.size()) continue;
    latest_of_shape[shape] = axis;
    for (const TensorId id : op.outputs)
      if (graph.tensor(id).measured_shape.size() == shape.size()) axes[&graph.tensor(id)] = axis;
  }
  return axes[&tensor];
}

}  // namespace tideline::train
