#include "models/tiles/zero_pad.h"

#include <algorithm>
#include <cstring>
#include <set>
#include <string>
#include <vector>

#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"
#include "models/model/segment.h"
#include "models/tiles/op_reach.h"

namespace tideline {
namespace {

// An initializer or the value of a Constant node; null for a computed tensor.
const onnx::TensorProto* stored_tensor(const onnx::GraphProto& part, const std::string& name) {
  for (const onnx::TensorProto& weight : part.initializer())
    if (weight.name() == name) return &weight;
  for (const onnx::NodeProto& node : part.node())
    if (const auto* value = find_attribute(node, "value"); value != nullptr && node.op_type() == "Constant")
      if (node.output(0) == name) return &value->t();
  return nullptr;
}

template <class Number, class Field>
std::vector<Number> stored_values(const onnx::TensorProto& tensor, const Field& field) {
  if (tensor.raw_data().size() < sizeof(Number)) return {field.begin(), field.end()};
  std::vector<Number> values(tensor.raw_data().size() / sizeof(Number));
  std::memcpy(values.data(), tensor.raw_data().data(), values.size() * sizeof(Number));
  return values;
}

bool has_input(const onnx::NodeProto& node, int index) { return index < node.input_size() && !node.input(index).empty(); }

// An attribute up to opset 10, an input later. Empty if it is computed, or given for a list of axes.
std::vector<std::int64_t> pad_widths(const onnx::NodeProto& pad, const onnx::GraphProto& part) {
  if (const auto* pads = find_attribute(pad, "pads")) return {pads->ints().begin(), pads->ints().end()};
  const onnx::TensorProto* pads = has_input(pad, 1) && !has_input(pad, 3) ? stored_tensor(part, pad.input(1)) : nullptr;
  return pads == nullptr ? std::vector<std::int64_t>() : stored_values<std::int64_t>(*pads, pads->int64_data());
}

bool fills_with_zeros(const onnx::NodeProto& pad, const onnx::GraphProto& part) {
  if (const auto* mode = find_attribute(pad, "mode"); mode != nullptr && mode->s() != "constant") return false;
  if (const auto* value = find_attribute(pad, "value")) return value->f() == 0;
  if (!has_input(pad, 2)) return true;
  const onnx::TensorProto* value = stored_tensor(part, pad.input(2));
  return value != nullptr && stored_values<float>(*value, value->float_data()) == std::vector<float>{0};
}

// Also true for ops with a body, which the engine may inline.
bool may_be_pool(const Op& op) {
  return op.type == "MaxPool" || op.type == "AveragePool" || op.type == "LpPool" || op.type == "If" || !op.domain.empty();
}

// Without ceil_mode and dilation each window holds a point of the picture, and a fused pool has the same windows. The op may
// lie in a later block than the Pad.
bool is_plain_max_pool(const Model& model, const Chain& chain, OpId id) {
  const Op& op = model.graph().op(id);
  if (op.type != "MaxPool" || op.outputs.size() != 1) return false;
  const auto block = std::find_if(chain.blocks.begin(), chain.blocks.end(), [&](const Block& one) {
    return std::find(one.ops.begin(), one.ops.end(), id) != one.ops.end();
  });
  if (block == chain.blocks.end()) return false;
  const auto number = static_cast<std::uint32_t>(block - chain.blocks.begin());
  const Result<std::string> bytes = extract_onnx(model, chain, number, number);
  onnx::ModelProto part;
  if (!bytes || !part.ParseFromString(*bytes)) return false;
  for (const onnx::NodeProto& node : part.graph().node()) {
    if (node.output_size() == 0 || node.output(0) != model.graph().tensor(op.outputs.front()).spec.name) continue;
    const onnx::AttributeProto* dilations = find_attribute(node, "dilations");
    const bool is_dilated = dilations != nullptr && std::any_of(dilations->ints().begin(), dilations->ints().end(),
                                                                [](std::int64_t step) { return step != 1; });
    return !is_dilated && integer_attribute(node, "ceil_mode", 0) == 0;
  }
  return false;
}

// ONNX Runtime fuses a Pad into the pool behind it, and a max-pool then ignores the zeros. The unsplit model thus differs from
// its separate ops, unless no input is negative. The engine first removes ops that change nothing (Identity, Mul by 1, two
// Transposes, ..), and which ones depends on its version. So only a convolution counts as separating the two.
bool is_safe_to_separate(const Model& whole, const Chain& chain, const GraphTensor& output) {
  const Graph& model = whole.graph();
  const OpId producer = model.tensor(model.op(output.producer).inputs.front()).producer;
  const bool follows_relu = producer != kNoOp && model.op(producer).type == "Relu";
  std::vector<OpId> open;
  for (const OpId id : output.consumers)
    if (!follows_relu || !is_plain_max_pool(whole, chain, id)) open.push_back(id);
  std::set<OpId> seen;
  while (!open.empty()) {
    const OpId id = open.back();
    open.pop_back();
    const Op& op = model.op(id);
    if (may_be_pool(op)) return false;
    if (op.type == "Conv" || !seen.insert(id).second) continue;
    for (const TensorId made : op.outputs)
      open.insert(open.end(), model.tensor(made).consumers.begin(), model.tensor(made).consumers.end());
  }
  return true;
}

}  // namespace

Status replace_zero_pad(onnx::NodeProto& pad, onnx::GraphProto& part, const Model& model, const Chain& chain,
                        const GraphTensor& output) {
  const std::vector<std::int64_t>& shape = output.is_measured ? output.measured_shape : output.spec.shape;
  if (output.spec.dtype != DType::kFloat32 || shape.size() != 4)
    return unsupported_op(pad, "does not produce a float32 feature map");
  if (!fills_with_zeros(pad, part)) return unsupported_op(pad, "does not pad with zeros");
  const std::vector<std::int64_t> widths = pad_widths(pad, part);
  if (widths.size() != 8) return unsupported_op(pad, "has no stored widths for all four axes");
  if (widths[0] != 0 || widths[1] != 0 || widths[4] != 0 || widths[5] != 0 || *std::min_element(widths.begin(), widths.end()) < 0)
    return unsupported_op(pad, "does something other than add rows and columns");
  if (!is_safe_to_separate(model, chain, output)) return unsupported_op(pad, "may be fused with the pooling after it");
  const std::int64_t channels = shape[1];
  const std::string ones = "tideline/ones/" + pad.output(0);
  add_constant(part, ones, std::vector<float>(static_cast<std::size_t>(channels), 1), {channels, 1, 1, 1});
  pad = make_node("Conv", {pad.input(0), ones}, pad.output(0));
  set_attribute(pad, "group", channels);
  set_attribute(pad, "kernel_shape", std::vector<std::int64_t>{1, 1});
  set_attribute(pad, "pads", std::vector<std::int64_t>{widths[2], widths[3], widths[6], widths[7]});
  return {};
}

}  // namespace tideline
