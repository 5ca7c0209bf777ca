#include "models/engine/binary/rewrite.h"

#include <algorithm>
#include <cstring>

#include "models/engine/binary/binary_layer.h"
#include "models/engine/binary/graph_rewriter.h"
#include "models/model/onnx_nodes.h"

namespace tideline::binary {
namespace {

// A byte divided by these, modulo 2, gives its bits.
constexpr std::array<std::int32_t, 8> kBitValues{1, 2, 4, 8, 16, 32, 64, 128};

// False for an attribute that the operator would not honour.
bool read_conv_attributes(const onnx::NodeProto& node, LayerSpec& spec) {
  for (const onnx::AttributeProto& attribute : node.attribute()) {
    const std::vector<std::int64_t> values(attribute.ints().begin(), attribute.ints().end());
    if (attribute.name() == "strides")
      spec.strides = values;
    else if (attribute.name() == "dilations")
      spec.dilations = values;
    else if (attribute.name() == "pads")
      spec.pads = values;
    else if (attribute.name() == "auto_pad")
      spec.auto_pad = attribute.s();
    else if (attribute.name() == "group")
      spec.group = attribute.i();
    else if (attribute.name() != "kernel_shape" || !std::ranges::equal(values, std::span(spec.weight_shape).subspan(2)))
      return false;
  }
  return true;
}

void write_spec(const LayerSpec& spec, onnx::NodeProto& node) {
  const auto add = [&](const char* name, onnx::AttributeProto::AttributeType type) -> onnx::AttributeProto& {
    onnx::AttributeProto& attribute = *node.add_attribute();
    attribute.set_name(name);
    attribute.set_type(type);
    return attribute;
  };
  set_attribute(node, "weight_shape", spec.weight_shape);
  set_attribute(node, "strides", spec.strides);
  set_attribute(node, "dilations", spec.dilations);
  set_attribute(node, "pads", spec.pads);
  set_attribute(node, "group", spec.group);
  set_attribute(node, "takes_sign", std::int64_t{spec.takes_sign});
  add("auto_pad", onnx::AttributeProto::STRING).set_s(spec.auto_pad);
  add("scale", onnx::AttributeProto::FLOATS).mutable_floats()->Add(spec.scale.begin(), spec.scale.end());
  add("shift", onnx::AttributeProto::FLOATS).mutable_floats()->Add(spec.shift.begin(), spec.shift.end());
}

class Rewriter final : public GraphRewriter {
  // The stored bits behind weights of that rank; sets the spec's weight_shape. Null for any other weights.
  const onnx::TensorProto* stored_bits(const std::string& weights, std::int64_t rank, LayerSpec& spec) const {
    const onnx::NodeProto* gather = producer(weights, "Gather", 2);
    if (gather == nullptr || gather->attribute_size() != 0) return nullptr;
    if (values<float>(gather->input(0), Tensors::FLOAT, {2}) != std::vector<float>{-1, 1}) return nullptr;
    return packed(gather->input(1), 1, rank, spec.weight_shape);
  }

  bool replace(onnx::NodeProto& node) override {
    const bool is_conv = is_standard(node, "Conv", 2);
    if (!is_conv && !is_standard(node, "MatMul", 2)) return false;
    LayerSpec spec;
    const onnx::TensorProto* bits = stored_bits(node.input(1), is_conv ? 4 : 2, spec);
    if (bits == nullptr || (is_conv && !read_conv_attributes(node, spec))) return false;
    const Result<Bytes> memory = check_layer(spec, bits->raw_data().size());
    if (!memory || !reserve(*memory)) return false;

    std::string input = node.input(0);
    if (const onnx::NodeProto* sign = producer(input, "Sign", 1)) {
      spec.takes_sign = true;
      input = sign->input(0);
      retain(input);
      release(node.input(0));
    }
    release(node.input(1));
    std::string output = node.output(0);
    const Shape per_filter = is_conv ? Shape{spec.weight_shape[0], 1, 1} : Shape{spec.weight_shape[1]};
    spec.scale = absorb(output, "Mul", per_filter, 1);
    spec.shift = absorb(output, "Add", per_filter, 0);

    onnx::NodeProto replacement = make_node(kOperatorType, {input, bits->name()}, output);
    replacement.set_name(node.name());
    replacement.set_domain(kOperatorDomain);
    write_spec(spec, replacement);
    node = std::move(replacement);
    return true;
  }
};

}  // namespace

bool may_have_binary_layers(std::string_view onnx) {
  return !onnx.empty() && memmem(onnx.data(), onnx.size(), kBitValues.data(), sizeof kBitValues) != nullptr;
}

std::optional<std::string> rewrite_binary_layers(std::string_view onnx) {
  if (!may_have_binary_layers(onnx)) return std::nullopt;
  return Rewriter().rewrite(onnx, kOperatorDomain);
}

}  // namespace tideline::binary
