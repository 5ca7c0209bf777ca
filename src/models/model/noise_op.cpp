#include "models/model/noise_op.h"

#include <algorithm>
#include <set>
#include <unordered_map>
#include <unordered_set>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <onnx/onnx_pb.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "models/model/onnx_nodes.h"

namespace tideline {
namespace {

Error noise_error(const std::string& message) { return Error{ErrorCode::kInvalidArgument, "noise: " + message}; }

// A block has the name of its last op.
Result<std::vector<TensorId>> tensors_named(const Graph& graph, const std::string& name) {
  std::vector<std::string_view> known;
  for (const Op& op : graph.ops) {
    if (op.is_dead || op.is_constant) continue;
    known.emplace_back(op.name);
    if (op.name != name) continue;
    std::vector<TensorId> used;
    std::ranges::copy_if(op.outputs, std::back_inserter(used), [&](TensorId id) {
      return !graph.tensor(id).consumers.empty() || std::ranges::count(graph.outputs, id) > 0;
    });
    return used;
  }
  for (std::size_t i = 0; i < graph.tensors.size(); ++i) {
    const GraphTensor& tensor = graph.tensors[i];
    if (tensor.spec.name != name) continue;
    if (tensor.is_constant || (tensor.producer != kNoOp && graph.op(tensor.producer).is_dead))
      return noise_error(fmt::format("'{}' does not lie between the model's inputs and outputs", printable(name)));
    return std::vector{TensorId{static_cast<std::uint32_t>(i)}};
  }
  const std::string_view near = nearest(name, known);
  return noise_error(
      fmt::format("no layer or tensor of the model is named '{}'{}; name a block of `tideline inspect` that has "
                  "ops, or the model's input",
                  printable(name), near.empty() ? "" : fmt::format(", did you mean '{}'?", printable(near))));
}

using NoisyNames = std::unordered_map<std::string, std::string>;

// Names are unique across scopes, so what a subgraph captures is renamed like any input.
void read_noisy(onnx::NodeProto& node, const NoisyNames& noisy) {
  for (std::string& input : *node.mutable_input())
    if (const auto found = noisy.find(input); found != noisy.end()) input = found->second;
  for (onnx::AttributeProto& attribute : *node.mutable_attribute())
    if (attribute.has_g())
      for (onnx::NodeProto& inner : *attribute.mutable_g()->mutable_node()) read_noisy(inner, noisy);
}

}  // namespace

Result<std::vector<TensorId>> noised_tensors(const Graph& graph, const NoiseSection& section) {
  std::vector<TensorId> all;
  for (const std::string& name : section.after) {
    TIDELINE_TRY(const std::vector<TensorId> named, tensors_named(graph, name));
    for (const TensorId id : named) {
      const std::string tensor = printable(graph.tensor(id).spec.name);
      if (std::ranges::count(all, id) > 0) return noise_error(fmt::format("`after` names the tensor '{}' twice", tensor));
      if (std::ranges::count(graph.outputs, id) > 0)
        return noise_error(
            fmt::format("'{}' is an output of the model, so no layer is left behind it: name an earlier block", tensor));
      all.push_back(id);
    }
  }
  return all;
}

std::vector<bool> ops_before(const Graph& graph, const std::vector<TensorId>& tensors) {
  std::vector<bool> is_before(graph.ops.size());
  const auto mark_producers = [&](const std::vector<TensorId>& ids) {
    for (const TensorId id : ids)
      if (const OpId producer = graph.tensor(id).producer; producer != kNoOp) is_before[index(producer)] = true;
  };
  mark_producers(tensors);
  for (std::size_t k = graph.ops.size(); k-- > 0;)
    if (is_before[k]) mark_producers(graph.ops[k].inputs);
  return is_before;
}

Status insert_noise_op(onnx::ModelProto& model, const Graph& graph, const NoiseSection& section) {
  if (graph.noise) return noise_error("the model's file has a noise block already: remove `noise` from model.yaml");
  TIDELINE_TRY(const std::vector<TensorId> tensors, noised_tensors(graph, section));
  std::unordered_set<std::string> taken;
  for (const GraphTensor& tensor : graph.tensors) taken.insert(tensor.spec.name);
  for (const Op& op : graph.ops) taken.insert(op.name);
  const auto unused = [&](std::string name) {
    while (!taken.insert(name).second) name += '_';
    return name;
  };
  onnx::NodeProto noise;
  noise.set_name(unused("noise"));
  noise.set_domain(kNoiseDomain);
  noise.set_op_type(kNoiseOpType);
  set_text_attribute(noise, kNoiseAttribute, write_noise_section(section));
  NoisyNames noisy;
  for (const TensorId id : tensors) {
    const std::string& name = graph.tensor(id).spec.name;
    noise.add_input(name);
    noise.add_output(noisy[name] = unused(name + ".noisy"));
  }
  // One noised tensor may be computed from another, so the ops in front keep reading the clean ones.
  const std::vector<bool> is_before = ops_before(graph, tensors);
  google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes;
  onnx::GraphProto& proto = *model.mutable_graph();
  nodes.Swap(proto.mutable_node());
  for (int k = 0; k < nodes.size(); ++k)
    if (is_before[static_cast<std::size_t>(k)]) proto.add_node()->Swap(nodes.Mutable(k));
  *proto.add_node() = std::move(noise);
  for (int k = 0; k < nodes.size(); ++k) {
    if (is_before[static_cast<std::size_t>(k)]) continue;
    read_noisy(*nodes.Mutable(k), noisy);
    proto.add_node()->Swap(nodes.Mutable(k));
  }
  if (std::ranges::none_of(model.opset_import(), [](const auto& opset) { return opset.domain() == kNoiseDomain; })) {
    onnx::OperatorSetIdProto& opset = *model.add_opset_import();
    opset.set_domain(kNoiseDomain);
    opset.set_version(1);
  }
  return {};
}

Result<std::optional<NoiseSection>> read_noise_op(const onnx::ModelProto& model) {
  std::optional<NoiseSection> section;
  for (const onnx::NodeProto& node : model.graph().node()) {
    if (node.domain() != kNoiseDomain) continue;
    if (section) return noise_error("the model has more than one noise block");
    if (node.op_type() != kNoiseOpType || node.attribute_size() != 1 || node.attribute(0).name() != kNoiseAttribute ||
        node.input_size() != node.output_size())
      return noise_error(fmt::format("the op '{}' is not a valid noise block", printable(node.name())));
    // The engine would call a local function of that name instead.
    if (std::ranges::any_of(model.functions(), [](const auto& function) { return function.domain() == kNoiseDomain; }))
      return noise_error(fmt::format("the model defines a function in the reserved domain '{}'", kNoiseDomain));
    TIDELINE_TRY(section, parse_noise_section(node.attribute(0).s()));
  }
  return section;
}

Status check_no_bypass(const Graph& graph, const std::vector<TensorId>& noised, const std::vector<std::string>& constants,
                       ShapeOps shape_ops) {
  const std::vector<bool> is_before = ops_before(graph, noised);
  std::vector<bool> is_clean(graph.tensors.size());
  for (const TensorId id : graph.inputs) is_clean[index(id)] = std::ranges::count(constants, graph.tensor(id).spec.name) == 0;
  // Without a noise op, the ops behind stand for readers of its outputs.
  const auto is_replaced = [&](TensorId id) { return !graph.noise && std::ranges::count(noised, id) > 0; };
  std::set<std::string> bypassing;
  const auto check = [&](const std::vector<TensorId>& ids) {
    for (const TensorId id : ids)
      if (is_clean[index(id)] && !is_replaced(id)) bypassing.insert(graph.tensor(id).spec.name);
  };
  for (std::size_t k = 0; k < graph.ops.size(); ++k) {
    const Op& op = graph.ops[k];
    if (op.is_dead || is_noise_op(op)) continue;
    if (shape_ops == ShapeOps::kIgnore && op.domain.empty() && (op.type == "Shape" || op.type == "Size")) continue;
    if (!is_before[k])
      check(op.inputs);
    else if (std::ranges::any_of(op.inputs, [&](TensorId id) { return is_clean[index(id)]; }))
      for (const TensorId id : op.outputs) is_clean[index(id)] = true;
  }
  check(graph.outputs);
  if (bypassing.empty()) return {};
  return noise_error(
      fmt::format("'{}' would bypass the noise: choose a block behind which one tensor crosses, list all "
                  "crossing tensors under `after`, or remove the exits that branch off in front of it",
                  printable(fmt::format("{}", fmt::join(bypassing, "', '")), 400)));
}

Status check_noise_op(const Graph& graph, const std::vector<std::string>& constants, ShapeOps shape_ops) {
  const auto op = std::ranges::find_if(graph.ops, is_noise_op);
  return op == graph.ops.end() ? Status() : check_no_bypass(graph, op->inputs, constants, shape_ops);
}

}  // namespace tideline
