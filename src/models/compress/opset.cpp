#include "models/compress/opset.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <unordered_map>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/node_attributes.h"
#include "models/model/onnx_nodes.h"

namespace tideline::compression {
namespace {

// Older sets broadcast by attribute, and ONNX Runtime does not run them.
constexpr std::int64_t kOldestOpset = 7;
// The IR version that was released with kRaisedOpset.
constexpr std::int64_t kRaisedIrVersion = 7;

std::optional<onnx::AttributeProto> take_attribute(onnx::NodeProto& node, std::string_view name) {
  for (int i = 0; i < node.attribute_size(); ++i) {
    if (node.attribute(i).name() != name) continue;
    onnx::AttributeProto taken = node.attribute(i);
    node.mutable_attribute()->DeleteSubrange(i, 1);
    return taken;
  }
  return std::nullopt;
}

class OpsetRaiser {
 public:
  OpsetRaiser(onnx::ModelProto& model, const Graph& measured)
      : from_(opset_of(model)), main_(*model.mutable_graph()), names_(main_), uses_(count_uses(main_)) {
    for (const GraphTensor& tensor : measured.tensors)
      if (tensor.is_measured) ranks_[tensor.spec.name] = static_cast<std::int64_t>(tensor.measured_shape.size());
  }

  // Recursion is bounded by the nesting limit of the protobuf parser.
  Status raise(onnx::GraphProto& graph) {
    google::protobuf::RepeatedPtrField<onnx::NodeProto> old;
    old.Swap(graph.mutable_node());
    for (onnx::NodeProto& node : old) {
      for (onnx::AttributeProto& attribute : *node.mutable_attribute())
        if (attribute.has_g()) TIDELINE_CHECK_OK(raise(*attribute.mutable_g()));
      const bool is_standard = (node.domain().empty() || node.domain() == "ai.onnx") && !node.input().empty();
      const std::string type = node.op_type();
      if (is_standard && (type == "Softmax" || type == "LogSoftmax" || type == "Hardmax")) {
        add_softmax(graph, std::move(node));
        continue;
      }
      if (is_standard) TIDELINE_CHECK_OK(rewrite(node));
      *graph.add_node() = std::move(node);
    }
    return {};
  }

 private:
  Error no_equivalent(const onnx::NodeProto& node, std::string_view what) const {
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the {} node '{}' of opset {} {}, which has no equivalent in opset {}; export the model "
                             "with opset {} or later",
                             node.op_type(), printable(node.name()), from_, what, kRaisedOpset, kRaisedOpset)};
  }

  static void set_input(onnx::NodeProto& node, int position, const std::string& name) {
    while (node.input_size() <= position) node.add_input();
    node.set_input(position, name);
  }

  // Constants go into the main graph, whose names every subgraph sees.
  template <class Number>
  void add_operand(onnx::NodeProto& node, int position, std::string_view what, const std::vector<Number>& values,
                   const Dims& dims) {
    const std::string name = names_.fresh(fmt::format("{}.{}", node.output(0), what));
    add_constant(main_, name, values, dims);
    set_input(node, position, name);
  }

  void move_integers(onnx::NodeProto& node, std::string_view name, int position) {
    const auto attribute = take_attribute(node, name);
    if (!attribute) return;
    const Dims values = attribute->has_i() ? Dims{attribute->i()} : Dims(attribute->ints().begin(), attribute->ints().end());
    if (!values.empty()) add_operand(node, position, name, values, {std::ssize(values)});
  }

  void move_float(onnx::NodeProto& node, std::string_view name, int position, float implied) {
    if (const auto attribute = take_attribute(node, name); attribute && attribute->f() != implied)
      add_operand(node, position, name, std::vector{attribute->f()}, {});
  }

  Status rewrite(onnx::NodeProto& node) {
    const std::string type = node.op_type();
    if (type == "Squeeze" || type == "Unsqueeze" || type == "ReduceSum") {
      move_integers(node, "axes", 1);
    } else if (type == "Split") {
      move_integers(node, "split", 1);
    } else if (type == "TopK") {
      move_integers(node, "k", 1);
    } else if (type == "Slice") {
      move_integers(node, "starts", 1);
      move_integers(node, "ends", 2);
      move_integers(node, "axes", 3);
    } else if (type == "Pad") {
      move_integers(node, "pads", 1);
      move_float(node, "value", 2, 0);
    } else if (type == "Clip") {
      move_float(node, "min", 1, std::numeric_limits<float>::lowest());
      move_float(node, "max", 2, std::numeric_limits<float>::max());
    } else if (type == "Scatter") {
      node.set_op_type("ScatterElements");
    } else if (type == "Dropout") {
      take_attribute(node, "ratio");
      if (from_ < 10 && node.output_size() > 1) {
        if (uses_.contains(node.output(1))) return no_equivalent(node, "has a float mask");
        node.mutable_output()->RemoveLast();
      }
    } else if (type == "BatchNormalization") {
      if (const auto spatial = take_attribute(node, "spatial"); spatial && spatial->i() == 0)
        return no_equivalent(node, "has statistics for each position");
    } else if (type == "Scan" && from_ < 9) {
      return no_equivalent(node, "has a batch axis");
    } else if (type == "Upsample" || (type == "Resize" && from_ < 11)) {
      return rewrite_resize(node);
    }
    return {};
  }

  // The old operators map coordinates without an offset. For the nearest neighbour they round down when they enlarge, and up
  // when they shrink.
  Status rewrite_resize(onnx::NodeProto& node) {
    const onnx::AttributeProto* mode = find_attribute(node, "mode");
    bool shrinks = false;
    if (node.op_type() == "Resize" && (mode == nullptr || mode->s() == "nearest")) {
      const onnx::TensorProto* known = find_initializer(main_, node.input(node.input_size() - 1));
      if (known == nullptr || known->data_type() != onnx::TensorProto::FLOAT) return no_equivalent(node, "has computed scales");
      const std::vector<float> scales = floats_of(*known);
      shrinks = std::ranges::any_of(scales, [](float scale) { return scale < 1; });
      if (shrinks && std::ranges::any_of(scales, [](float scale) { return scale > 1; }))
        return no_equivalent(node, "enlarges and shrinks at once");
    }
    if (const auto scales = take_attribute(node, "scales"))
      add_operand(node, 2, "scales", std::vector(scales->floats().begin(), scales->floats().end()), {scales->floats_size()});
    else
      set_input(node, 2, std::string(node.input(node.input_size() - 1)));
    node.set_input(1, "");
    node.set_op_type("Resize");
    set_text_attribute(node, "coordinate_transformation_mode", "asymmetric");
    set_text_attribute(node, "nearest_mode", shrinks ? "ceil" : "floor");
    return {};
  }

  // The old operators work on all dimensions from `axis` on, the new ones on that dimension alone.
  void add_softmax(onnx::GraphProto& graph, onnx::NodeProto node) {
    const auto attribute = take_attribute(node, "axis");
    const std::int64_t axis = attribute ? attribute->i() : 1;
    const std::string input = node.input(0), output = node.output(0);
    const auto rank = ranks_.find(input);
    set_attribute(node, "axis", -1);
    if (axis == -1 || (rank != ranks_.end() && axis == rank->second - 1)) {
      *graph.add_node() = std::move(node);
      return;
    }
    const std::string shape = names_.fresh(output + ".shape"), rows = names_.fresh(output + ".rows");
    const std::string flat = names_.fresh(output + ".flat");
    add_node(graph, "Shape", {input}, shape);
    set_attribute(add_node(graph, "Flatten", {input}, rows), "axis", axis);
    node.set_input(0, rows);
    node.set_output(0, flat);
    *graph.add_node() = std::move(node);
    add_node(graph, "Reshape", {flat, shape}, output).set_name(names_.fresh(output + ".reshape"));
  }

  std::int64_t from_;
  onnx::GraphProto& main_;
  Names names_;
  std::map<std::string, std::size_t, std::less<>> uses_;
  std::unordered_map<std::string, std::int64_t> ranks_;
};

}  // namespace

Status raise_opset(onnx::ModelProto& model, const Graph& measured) {
  const std::int64_t from = opset_of(model);
  if (from >= kRaisedOpset) return {};
  if (from < kOldestOpset || !model.functions().empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the model has opset {}{} and cannot be converted; export it with opset {} or later", from,
                             from < kOldestOpset ? "" : " with local functions", kRaisedOpset)};
  TIDELINE_CHECK_OK(OpsetRaiser(model, measured).raise(*model.mutable_graph()));
  for (onnx::OperatorSetIdProto& set : *model.mutable_opset_import())
    if (set.domain().empty() || set.domain() == "ai.onnx") set.set_version(kRaisedOpset);
  model.set_ir_version(std::max(model.ir_version(), kRaisedIrVersion));
  return {};
}

}  // namespace tideline::compression
