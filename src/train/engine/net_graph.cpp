#include "train/engine/net_graph.h"

#include <algorithm>
#include <cstring>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/text.h"
#include "models/model/logits.h"
#include "models/model/model.h"

namespace tideline::train {
namespace {

// What train/engine/operators.cpp computes.
constexpr std::string_view kOperators =
    "Abs, Add, AveragePool, BatchNormalization, Cast, Clip, Concat, Constant, Conv, ConvTranspose, DepthToSpace, "
    "DequantizeLinear, Div, Dropout, Erf, Exp, Expand, Flatten, Gather, Gemm, GlobalAveragePool, Greater, GreaterOrEqual, "
    "HardSigmoid, HardSwish, Identity, LRN, LeakyRelu, Less, LessOrEqual, MatMul, Max, MaxPool, Min, Mul, Neg, PRelu, Pad, Pow, "
    "QuantizeLinear, ReduceMax, ReduceMean, ReduceSum, Relu, Reshape, Resize, Round, Shape, Sigmoid, Sign, Slice, Softmax, "
    "SpaceToDepth, Split, Sqrt, Squeeze, Sub, Sum, Tanh, Tile, Transpose, Unsqueeze, Where";

bool is_supported(std::string_view type) {
  for (std::size_t first = 0; first < kOperators.size();) {
    const std::size_t end = std::min(kOperators.find(',', first), kOperators.size());
    if (kOperators.substr(first, end - first) == type) return true;
    first = end + 2;
  }
  return false;
}

Error unsupported(std::string message) { return Error{ErrorCode::kUnsupported, std::move(message)}; }

template <typename T>
std::vector<T> raw_numbers(const std::string& raw) {
  std::vector<T> numbers(raw.size() / sizeof(T));
  if (!numbers.empty()) std::memcpy(numbers.data(), raw.data(), numbers.size() * sizeof(T));
  return numbers;
}

// Of a type of at most 32 bits, which ONNX lists as int32.
template <typename T>
Status read_small_integers(const onnx::TensorProto& from, NetTensor& to) {
  to.is_integer = true;
  if (from.has_raw_data()) {
    const std::vector<T> numbers = raw_numbers<T>(from.raw_data());
    to.integers.assign(numbers.begin(), numbers.end());
  } else {
    to.integers.assign(from.int32_data().begin(), from.int32_data().end());
  }
  return {};
}

Status read_numbers(const onnx::TensorProto& from, NetTensor& to) {
  to.shape.assign(from.dims().begin(), from.dims().end());
  to.stored_type = from.data_type();
  const bool is_raw = from.has_raw_data();
  switch (from.data_type()) {
    case onnx::TensorProto::FLOAT:
      to.floats =
          is_raw ? raw_numbers<float>(from.raw_data()) : std::vector<float>(from.float_data().begin(), from.float_data().end());
      return {};
    case onnx::TensorProto::INT64:
      to.is_integer = true;
      to.integers = is_raw ? raw_numbers<std::int64_t>(from.raw_data())
                           : std::vector<std::int64_t>(from.int64_data().begin(), from.int64_data().end());
      return {};
    case onnx::TensorProto::BOOL:
    case onnx::TensorProto::UINT8: return read_small_integers<std::uint8_t>(from, to);
    case onnx::TensorProto::INT8: return read_small_integers<std::int8_t>(from, to);
    case onnx::TensorProto::UINT16: return read_small_integers<std::uint16_t>(from, to);
    case onnx::TensorProto::INT16: return read_small_integers<std::int16_t>(from, to);
    case onnx::TensorProto::INT32: return read_small_integers<std::int32_t>(from, to);
    default:
      return unsupported(fmt::format("'{}' holds numbers of ONNX type {}; training takes float32 and integers",
                                     printable(to.name), from.data_type()));
  }
}

bool is_parameter_at(const NetNode& node, std::size_t position) {
  const std::string& type = node.type;
  if (type == "ConvTranspose" || type == "PRelu") return position > 0 && node.part == NetPart::kScores;
  if (type == "Conv" || type == "Gemm" || type == "BatchNormalization") return position == 1 || position == 2;
  return type == "MatMul" || type == "Add";
}

// The ops that these tensors are computed with.
std::vector<char> made_with(const Graph& graph, std::vector<TensorId> open) {
  std::vector<char> is_needed(graph.ops.size(), 0);
  while (!open.empty()) {
    const OpId producer = graph.tensor(open.back()).producer;
    open.pop_back();
    if (producer == kNoOp || std::exchange(is_needed[index(producer)], 1) != 0) continue;
    const std::vector<TensorId>& inputs = graph.op(producer).inputs;
    open.insert(open.end(), inputs.begin(), inputs.end());
  }
  return is_needed;
}

class Reader {
 public:
  // REQUIRES: node k of `model` is op k of `graph`.
  Reader(const onnx::ModelProto& model, const Graph& graph, TensorId output) : model_(model) {
    const Logits logits = find_logits(graph, output);
    output_ = graph.tensor(output).spec.name;
    logits_ = graph.tensor(logits.tensor).spec.name;
    const std::vector<char> of_scores = made_with(graph, {logits.tensor}), of_answer = made_with(graph, {output});
    for (std::size_t k = 0; k < graph.ops.size(); ++k)
      parts_.push_back(of_scores[k] != 0 ? NetPart::kScores : of_answer[k] != 0 ? NetPart::kAnswer : NetPart::kOther);
  }

  // `outputs`: those of the selection.
  Reader(const onnx::ModelProto& model, const Graph& graph, const NetSelection& selection, const std::vector<TensorId>& outputs)
      : model_(model), selection_(&selection), output_(selection.outputs.front()), logits_(output_) {
    for (const char is_needed : made_with(graph, outputs)) parts_.push_back(is_needed != 0 ? NetPart::kScores : NetPart::kOther);
  }

  Result<NetGraph> read() {
    for (const auto& entry : model_.opset_import())
      if (entry.domain().empty() || entry.domain() == "ai.onnx") graph_.opset = entry.version();
    for (const auto& initializer : model_.graph().initializer()) {
      const int tensor = tensor_of(initializer.name());
      at(tensor).role = TensorRole::kConstant;
      TIDELINE_CHECK_OK(read_numbers(initializer, at(tensor)));
    }
    for (const auto& initializer : model_.graph().sparse_initializer()) {
      const auto& values = initializer.values();
      if (values.data_type() != onnx::TensorProto::FLOAT || values.dims_size() != 1 || values.dims(0) != 0) return sparse();
      NetTensor& tensor = at(tensor_of(values.name()));
      tensor.role = TensorRole::kConstant;
      tensor.is_left_out = true;
      tensor.shape.assign(initializer.dims().begin(), initializer.dims().end());
    }
    TIDELINE_CHECK_OK(read_inputs());
    for (const auto& node : model_.graph().node()) TIDELINE_CHECK_OK(read_node(node));
    TIDELINE_CHECK_OK(set_roles());
    for (const NetTensor& tensor : graph_.tensors)
      if (tensor.is_left_out && tensor.role != TensorRole::kParameter && tensor.role != TensorRole::kBuffer) return sparse();
    graph_.output = tensor_of(output_);
    graph_.logits = tensor_of(logits_);
    for (std::size_t k = 0; k < graph_.nodes.size(); ++k)
      if (std::ranges::count(graph_.nodes[k].outputs, graph_.logits) > 0) graph_.logits_end = k + 1;
    if (selection_ != nullptr) {
      for (const std::string& name : selection_->outputs) graph_.selected.push_back(tensor_of(name));
      graph_.logits_end = graph_.nodes.size();
    }
    return std::move(graph_);
  }

 private:
  static Error sparse() { return unsupported("sparse initialisers cannot be trained; make them dense"); }
  NetTensor& at(int tensor) { return graph_.tensors[static_cast<std::size_t>(tensor)]; }

  int tensor_of(const std::string& name) {
    const auto [found, is_new] = index_.try_emplace(name, static_cast<int>(graph_.tensors.size()));
    if (is_new) {
      graph_.tensors.emplace_back();
      graph_.tensors.back().name = name;
    }
    return found->second;
  }

  Status read_inputs() {
    for (const auto& input : model_.graph().input()) {
      const int tensor = tensor_of(input.name());
      if (at(tensor).role == TensorRole::kConstant) continue;
      if (input.type().tensor_type().elem_type() != onnx::TensorProto::FLOAT)
        return unsupported(
            fmt::format("input '{}' is not a float32 tensor; training takes float32 inputs", printable(input.name())));
      at(tensor).role = TensorRole::kInput;
      at(tensor).has_batch = true;
      for (const auto& dim : input.type().tensor_type().shape().dim())
        at(tensor).shape.push_back(dim.has_dim_value() ? dim.dim_value() : -1);
      graph_.inputs.push_back(tensor);
    }
    if (graph_.inputs.empty()) return unsupported("the model has no input");
    const auto& shape = at(graph_.inputs.front()).shape;
    graph_.declared_batch = shape.empty() ? -1 : shape.front();
    return {};
  }

  Status read_node(const onnx::NodeProto& from) {
    NetNode node;
    node.name = from.name();
    node.type = from.op_type();
    node.part = parts_[graph_.nodes.size()];
    const bool is_computed = node.part == NetPart::kScores;
    const bool is_onnx = from.domain().empty() || from.domain() == "ai.onnx";
    if (is_computed && (!is_onnx || !is_supported(node.type)))
      return unsupported(fmt::format("operator {}{} of node '{}' cannot be trained; supported operators: {}",
                                     is_onnx ? "" : printable(from.domain()) + ".", printable(node.type), printable(node.name),
                                     kOperators));
    bool has_batch = false;
    for (const std::string& input : from.input()) {
      node.inputs.push_back(input.empty() ? kNoTensor : tensor_of(input));
      has_batch = has_batch || (!input.empty() && at(node.inputs.back()).has_batch);
    }
    const bool has_output = from.output_size() > 0 && !from.output(0).empty();
    if (is_computed && !has_output) return unsupported(fmt::format("node '{}' has no first output", printable(node.name)));
    const int outputs = node.type == "Split" ? std::max(from.output_size(), 1) : 1;
    for (int extra = outputs; extra < from.output_size(); ++extra) {
      if (is_computed && !from.output(extra).empty() && is_used(from.output(extra)))
        return unsupported(fmt::format("output {} of {} '{}' is used; training computes first outputs only", extra, node.type,
                                       printable(node.name)));
    }
    for (int i = 0; i < outputs; ++i) {
      // What never runs may make nothing that has a name.
      const bool is_named = i < from.output_size() && !from.output(i).empty();
      node.outputs.push_back(tensor_of(is_named ? from.output(i) : fmt::format("{}#{}.{}", kNoName, graph_.nodes.size(), i)));
      at(node.outputs.back()).has_batch = has_batch;
    }
    if (node.type.starts_with("Greater") || node.type.starts_with("Less"))
      at(node.outputs.front()).stored_type = onnx::TensorProto::BOOL;
    TIDELINE_CHECK_OK(read_attributes(from, node));
    graph_.nodes.push_back(std::move(node));
    return {};
  }

  bool is_used(const std::string& name) const {
    if (selection_ != nullptr && std::ranges::count(selection_->outputs, name) > 0) return true;
    for (const auto& node : model_.graph().node())
      if (std::find(node.input().begin(), node.input().end(), name) != node.input().end()) return true;
    return std::any_of(model_.graph().output().begin(), model_.graph().output().end(),
                       [&](const auto& output) { return output.name() == name; });
  }

  Status read_attributes(const onnx::NodeProto& from, NetNode& node) {
    for (const auto& attribute : from.attribute()) {
      const std::string& key = attribute.name();
      if (attribute.has_t()) {
        if (node.type != "Constant" && node.part != NetPart::kScores) continue;
        if (node.type != "Constant")
          return unsupported(
              fmt::format("{} '{}' has a tensor as attribute '{}'", node.type, printable(node.name), printable(key)));
        at(node.outputs.front()).role = TensorRole::kConstant;
        TIDELINE_CHECK_OK(read_numbers(attribute.t(), at(node.outputs.front())));
      } else if (attribute.ints_size() > 0) {
        node.integers[key].assign(attribute.ints().begin(), attribute.ints().end());
      } else if (attribute.has_i()) {
        node.integer[key] = attribute.i();
      } else if (attribute.has_f()) {
        node.number[key] = attribute.f();
      } else if (attribute.has_s()) {
        node.text[key] = attribute.s();
      }
    }
    if (node.type == "Constant" && at(node.outputs.front()).role != TensorRole::kConstant) return read_short_constant(node);
    return {};
  }

  // Constant nodes of newer files may hold one number or a list instead of a tensor.
  Status read_short_constant(const NetNode& node) {
    NetTensor& tensor = at(node.outputs.front());
    tensor.role = TensorRole::kConstant;
    if (node.number.count("value_float") != 0) {
      tensor.floats = {node.number.at("value_float")};
    } else if (node.integer.count("value_int") != 0) {
      tensor.is_integer = true;
      tensor.integers = {node.integer.at("value_int")};
    } else if (node.integers.count("value_ints") != 0) {
      tensor.is_integer = true;
      tensor.integers = node.integers.at("value_ints");
      tensor.shape = {static_cast<std::int64_t>(tensor.integers.size())};
    } else {
      return unsupported(fmt::format("Constant '{}' is none of value, value_float, value_int, value_ints", printable(node.name)));
    }
    return {};
  }

  Status set_roles() {
    if (selection_ != nullptr && selection_->is_frozen) return {};
    std::vector<char> made(graph_.tensors.size(), 0);
    for (const NetNode& node : graph_.nodes)
      for (const int output : node.outputs) made[static_cast<std::size_t>(output)] = 1;
    std::unordered_set<std::string> named;
    if (selection_ != nullptr) named.insert(selection_->trainable.begin(), selection_->trainable.end());
    for (const std::string& name : named) {
      const auto found = index_.find(name);
      if (found == index_.end() || made[static_cast<std::size_t>(found->second)] != 0 ||
          at(found->second).stored_type != onnx::TensorProto::FLOAT)
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("'{}' cannot be trained: it is not a float32 initialiser", printable(name))};
    }
    for (const NetNode& node : graph_.nodes) {
      if (selection_ != nullptr && node.part != NetPart::kScores) continue;
      for (std::size_t i = 0; i < node.inputs.size(); ++i) {
        if (node.inputs[i] == kNoTensor || made[static_cast<std::size_t>(node.inputs[i])] != 0) continue;
        NetTensor& tensor = at(node.inputs[i]);
        const bool is_statistic = node.type == "BatchNormalization" && i >= 3;
        if (is_statistic && tensor.role != TensorRole::kConstant && tensor.role != TensorRole::kBuffer)
          return unsupported(fmt::format("'{}' is both a running statistic of '{}' and something else, or no initialiser",
                                         printable(tensor.name), printable(node.name)));
        if (tensor.role == TensorRole::kInput || tensor.role == TensorRole::kActivation || tensor.is_integer) continue;
        const bool is_trained = named.empty() ? is_parameter_at(node, i) && !tensor.shape.empty() : named.contains(tensor.name);
        if (is_statistic)
          tensor.role = TensorRole::kBuffer;
        else if (is_trained && tensor.role == TensorRole::kConstant)
          tensor.role = TensorRole::kParameter;
      }
    }
    const bool has_parameters = std::any_of(graph_.tensors.begin(), graph_.tensors.end(),
                                            [](const NetTensor& tensor) { return tensor.role == TensorRole::kParameter; });
    if (!has_parameters && !named.empty()) return unsupported("the loss depends on none of the trainable initialisers");
    if (!has_parameters)
      return unsupported(
          "the model has nothing to train: no float32 initialiser is a weight or bias of Conv, Gemm, MatMul, "
          "BatchNormalization or Add");
    return {};
  }

  static constexpr std::string_view kNoName = "tideline/nothing";

  const onnx::ModelProto& model_;
  const NetSelection* selection_ = nullptr;
  std::string output_, logits_;
  std::vector<NetPart> parts_;
  NetGraph graph_;
  std::unordered_map<std::string, int> index_;
};

// Empty: the first one.
Result<TensorId> output_of(const Graph& graph, std::string_view name, std::string_view output) {
  std::vector<std::string_view> names;
  for (const TensorId id : graph.outputs) {
    names.emplace_back(graph.tensor(id).spec.name);
    if (output.empty() || names.back() == output) return id;
  }
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("'{}' has no output '{}'; its outputs are: {}", printable(name), printable(output),
                           printable(fmt::format("{}", fmt::join(names, ", ")), 400))};
}

// The checked and sorted form; every name in it is the file's.
Result<onnx::ModelProto> checked_form(const Model& model) {
  TIDELINE_TRY(const std::string checked, model.onnx_bytes());
  onnx::ModelProto proto;
  if (!proto.ParseFromString(checked)) return Error{ErrorCode::kInternal, "the checked form of the model does not parse"};
  return proto;
}

}  // namespace

std::int64_t NetNode::integer_or(const std::string& key, std::int64_t fallback) const {
  const auto found = integer.find(key);
  return found == integer.end() ? fallback : found->second;
}
float NetNode::number_or(const std::string& key, float fallback) const {
  const auto found = number.find(key);
  return found == number.end() ? fallback : found->second;
}
std::string NetNode::text_or(const std::string& key, const std::string& fallback) const {
  const auto found = text.find(key);
  return found == text.end() ? fallback : found->second;
}
std::vector<std::int64_t> NetNode::integers_or(const std::string& key, std::vector<std::int64_t> fallback) const {
  const auto found = integers.find(key);
  return found == integers.end() ? std::move(fallback) : found->second;
}

Result<std::vector<std::string>> output_names(std::string_view onnx, std::string_view name) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, name, ""));
  std::vector<std::string> names;
  for (const TensorId id : model.graph().outputs) names.push_back(model.graph().tensor(id).spec.name);
  return names;
}

std::string with_first_output(std::string_view onnx, std::string_view output) {
  onnx::ModelProto proto;
  proto.ParseFromArray(onnx.data(), static_cast<int>(onnx.size()));
  auto* const outputs = proto.mutable_graph()->mutable_output();
  std::stable_partition(outputs->pointer_begin(), outputs->pointer_end(),
                        [&](const onnx::ValueInfoProto* each) { return each->name() == output; });
  return proto.SerializeAsString();
}

Result<std::string> with_joined_scores(std::string_view onnx, std::string_view name, const std::vector<std::string>& outputs) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, name, ""));
  onnx::ModelProto proto;
  if (!proto.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())))
    return Error{ErrorCode::kInternal, "a model that was read does not parse"};
  onnx::GraphProto& graph = *proto.mutable_graph();
  onnx::NodeProto join;
  join.set_op_type("Concat");
  join.add_output("tideline/scores");
  onnx::AttributeProto& axis = *join.add_attribute();
  axis.set_name("axis");
  axis.set_type(onnx::AttributeProto::INT);
  axis.set_i(1);
  std::unordered_set<TensorId> seen;
  for (const std::string& output : outputs) {
    TIDELINE_TRY(const TensorId id, output_of(model.graph(), name, output));
    if (!seen.insert(id).second)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("output '{}' is trained already", printable(model.graph().tensor(id).spec.name))};
    onnx::NodeProto& rows = *graph.add_node();
    rows.set_op_type("Flatten");
    rows.add_input(model.graph().tensor(find_logits(model.graph(), id).tensor).spec.name);
    rows.add_output(fmt::format("tideline/scores/{}", join.input_size()));
    join.add_input(rows.output(0));
  }
  *graph.add_node() = join;
  graph.clear_output();
  onnx::ValueInfoProto& joined = *graph.add_output();
  joined.set_name(join.output(0));
  joined.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  return proto.SerializeAsString();
}

Result<NetGraph> read_net_graph(std::string_view onnx, std::string_view name, std::string_view output) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, name, ""));
  TIDELINE_TRY(const onnx::ModelProto proto, checked_form(model));
  const Graph& ops = model.graph();
  if (ops.outputs.empty()) return unsupported("the model has no output");
  TIDELINE_TRY(const TensorId chosen, output_of(ops, name, output));
  auto graph = Reader(proto, ops, chosen).read();
  if (!graph) return with_context(std::move(graph).error(), fmt::format("'{}'", printable(name)));
  return graph;
}

Result<NetGraph> read_selected_graph(std::string_view onnx, std::string_view name, const NetSelection& selection) {
  TIDELINE_TRY(const Model model, Model::parse(onnx, name, ""));
  TIDELINE_TRY(const onnx::ModelProto proto, checked_form(model));
  const std::vector<GraphTensor>& tensors = model.graph().tensors;
  std::vector<TensorId> outputs;
  for (const std::string& output : selection.outputs) {
    const auto found = std::ranges::find_if(tensors, [&](const GraphTensor& tensor) { return tensor.spec.name == output; });
    if (found == tensors.end() || found->producer == kNoOp)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("no node of '{}' makes a tensor '{}'", printable(name), printable(output))};
    outputs.push_back(static_cast<TensorId>(found - tensors.begin()));
  }
  if (outputs.empty()) return Error{ErrorCode::kInvalidArgument, "no tensor is selected for the loss"};
  auto graph = Reader(proto, model.graph(), selection, outputs).read();
  if (!graph) return with_context(std::move(graph).error(), fmt::format("'{}'", printable(name)));
  return graph;
}

Result<std::string> without_weights(std::string_view onnx, std::string_view name) {
  TIDELINE_TRY(const NetGraph graph, read_net_graph(onnx, name));
  std::unordered_set<std::string> trained;
  for (const NetTensor& tensor : graph.tensors)
    if (tensor.role == TensorRole::kParameter || tensor.role == TensorRole::kBuffer) trained.insert(tensor.name);
  onnx::ModelProto proto;
  if (!proto.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())))
    return Error{ErrorCode::kInternal, "a model that was read does not parse"};
  auto* const weights = proto.mutable_graph()->mutable_initializer();
  google::protobuf::RepeatedPtrField<onnx::TensorProto> others;
  for (onnx::TensorProto& weight : *weights) {
    if (!trained.contains(weight.name())) {
      others.Add()->Swap(&weight);
      continue;
    }
    onnx::SparseTensorProto& zeros = *proto.mutable_graph()->add_sparse_initializer();
    zeros.mutable_dims()->CopyFrom(weight.dims());
    zeros.mutable_values()->set_name(weight.name());
    zeros.mutable_values()->set_data_type(onnx::TensorProto::FLOAT);
    zeros.mutable_indices()->set_data_type(onnx::TensorProto::INT64);
    for (onnx::TensorProto* none : {zeros.mutable_values(), zeros.mutable_indices()}) none->add_dims(0);
  }
  weights->Swap(&others);
  return proto.SerializeAsString();
}

}  // namespace tideline::train
