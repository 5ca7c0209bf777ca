#include "models/compress/constants.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <unordered_map>

#include "models/compress/observe.h"
#include "models/model/node_attributes.h"

namespace tideline::compression {
namespace {

using NameSet = std::unordered_set<std::string>;

// None makes more numbers than it reads.
constexpr std::array<std::string_view, 11> kRearrangingOps{"Identity", "Transpose", "Reshape", "Flatten", "Squeeze", "Unsqueeze",
                                                           "Cast",     "CastLike",  "Slice",   "Split",   "Concat"};
constexpr std::array<std::string_view, 3> kLayerOps{"Conv", "Gemm", "MatMul"};
constexpr std::array<std::string_view, 4> kOtherReaders{"Gather", "Add", "Mul", "BatchNormalization"};
// Three quarters of what one ONNX file holds.
constexpr std::size_t kUnsharedBytesMax = std::size_t{3} << 29U;
// Merging smaller ones saves little.
constexpr std::size_t kMergedBytesMin = 1024;

bool is_op_among(const onnx::NodeProto& node, std::span<const std::string_view> types) {
  return (node.domain().empty() || node.domain() == "ai.onnx") && std::ranges::find(types, node.op_type()) != types.end();
}

bool holds_floats(const onnx::TensorProto& tensor) {
  const int type = tensor.data_type();
  return type == onnx::TensorProto::FLOAT || type == onnx::TensorProto::FLOAT16 || type == onnx::TensorProto::BFLOAT16 ||
         type == onnx::TensorProto::DOUBLE;
}

void make_initializers(onnx::GraphProto& graph) {
  NameSet constants, outputs;
  for (const onnx::TensorProto& tensor : graph.initializer()) constants.insert(tensor.name());
  for (const onnx::ValueInfoProto& output : graph.output()) outputs.insert(output.name());
  for (int i = graph.input_size() - 1; i >= 0; --i)
    if (constants.contains(graph.input(i).name())) graph.mutable_input()->DeleteSubrange(i, 1);
  for (onnx::NodeProto& node : *graph.mutable_node()) {
    if (node.output_size() != 1 || outputs.contains(node.output(0))) continue;
    const onnx::AttributeProto* value = node.op_type() == "Constant" ? find_attribute(node, "value") : nullptr;
    const bool is_copy = node.op_type() == "Identity" && node.input_size() == 1 && constants.contains(node.input(0));
    if (value == nullptr && !is_copy) continue;
    onnx::TensorProto tensor = is_copy ? *find_initializer(graph, node.input(0)) : value->t();
    tensor.set_name(node.output(0));
    constants.insert(tensor.name());
    *graph.add_initializer() = std::move(tensor);
    node.Clear();
  }
}

// The outputs of nodes that only rearrange stored floats.
NameSet rearranged_floats(const onnx::GraphProto& graph) {
  NameSet constants{""}, stored, rearranged;
  for (const onnx::TensorProto& tensor : graph.initializer()) {
    constants.insert(tensor.name());
    if (holds_floats(tensor)) stored.insert(tensor.name());
  }
  const auto is_constant = [&](const std::string& name) { return constants.contains(name); };
  const auto is_stored = [&](const std::string& name) { return stored.contains(name) || rearranged.contains(name); };
  for (const onnx::NodeProto& node : graph.node()) {
    // A subgraph may read anything.
    if (!std::ranges::all_of(node.input(), is_constant) || std::ranges::any_of(node.attribute(), &onnx::AttributeProto::has_g))
      continue;
    constants.insert(node.output().begin(), node.output().end());
    const bool lists_floats = node.op_type() == "Constant" &&
                              (find_attribute(node, "value_float") != nullptr || find_attribute(node, "value_floats") != nullptr);
    const bool rearranges =
        is_op_among(node, kRearrangingOps) && !node.input().empty() &&
        (node.op_type() == "Concat" ? std::ranges::all_of(node.input(), is_stored) : is_stored(node.input(0)));
    if (lists_floats || rearranges) rearranged.insert(node.output().begin(), node.output().end());
  }
  return rearranged;
}

}  // namespace

Status store_constants(onnx::ModelProto& model, Engine& engine) {
  onnx::GraphProto& graph = *model.mutable_graph();
  make_initializers(graph);
  NameSet rearranged = rearranged_floats(graph);
  const auto reads_constants = [](const onnx::NodeProto& node) {
    return is_op_among(node, kLayerOps) || is_op_among(node, kOtherReaders);
  };
  std::vector<std::string> wanted;
  for (const onnx::NodeProto& node : graph.node())
    for (const std::string& input : node.input())
      if (reads_constants(node) && rearranged.erase(input) > 0) wanted.push_back(input);
  if (wanted.empty()) return {};

  onnx::ModelProto without_inputs = model;
  without_inputs.mutable_graph()->clear_input();
  TIDELINE_TRY(Observer observer, Observer::load(engine, without_inputs, wanted));
  TIDELINE_TRY(const std::vector<Tensor> values, observer.run({}, {}));
  Names names(graph);
  std::unordered_map<std::string, std::string> stored_as;
  for (std::size_t i = 0; i < wanted.size(); ++i)
    if (values[i].spec.dtype == DType::kFloat32)
      set_floats(graph, stored_as[wanted[i]] = names.fresh(wanted[i]), values[i].spec.shape, floats_of(values[i]));
  for (onnx::NodeProto& node : *graph.mutable_node())
    for (std::string& input : *node.mutable_input())
      if (const auto found = stored_as.find(input); found != stored_as.end()) input = found->second;
  // Nodes that nothing reads any more must not count as users of their constants.
  TIDELINE_CHECK_OK(finish(model));
  return {};
}

void copy_shared_constants(onnx::GraphProto& graph) {
  auto uses = count_uses(graph);
  std::size_t bytes = graph.ByteSizeLong();
  Names names(graph);
  for (onnx::NodeProto& node : *graph.mutable_node())
    for (int i = 1; is_op_among(node, kLayerOps) && i < node.input_size(); ++i) {
      const std::string shared = node.input(i);
      const onnx::TensorProto* tensor = shared.empty() || uses.at(shared) == 1 ? nullptr : find_initializer(graph, shared);
      if (tensor == nullptr || tensor->data_type() != onnx::TensorProto::FLOAT) continue;
      if (bytes + tensor->ByteSizeLong() > kUnsharedBytesMax) continue;
      bytes += tensor->ByteSizeLong();
      const std::vector<float> values = floats_of(*tensor);
      const Dims dims = dims_of(*tensor);
      node.set_input(i, names.fresh(shared));
      // Both in the raw form, which merge_equal_constants() compares.
      for (const std::string& name : {shared, node.input(i)}) set_floats(graph, name, dims, values);
      --uses.at(shared);
    }
}

bool merge_equal_constants(onnx::GraphProto& graph) {
  std::map<std::tuple<int, Dims, std::string_view>, const std::string*> first_names;
  std::unordered_map<std::string, const std::string*> merged_into;
  for (const onnx::TensorProto& tensor : graph.initializer()) {
    if (tensor.raw_data().size() < kMergedBytesMin) continue;
    const auto [first, is_new] =
        first_names.try_emplace({tensor.data_type(), dims_of(tensor), tensor.raw_data()}, &tensor.name());
    if (!is_new) merged_into.emplace(tensor.name(), first->second);
  }
  for (onnx::NodeProto& node : *graph.mutable_node())
    for (std::string& input : *node.mutable_input())
      if (const auto found = merged_into.find(input); found != merged_into.end()) input = *found->second;
  return !merged_into.empty();
}

}  // namespace tideline::compression
