#include "models/twoparty/lower.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/graph_build.h"
#include "models/model/onnx_file.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/operators.h"

namespace tideline::twoparty {
namespace {

bool is_standard(const Node& node) { return node.domain().empty() || node.domain() == "ai.onnx"; }

Shape shape_of(const onnx::ValueInfoProto& value) {
  if (!value.type().tensor_type().has_shape()) return {kUnknownRank};
  Shape shape;
  for (const auto& dim : value.type().tensor_type().shape().dim())
    shape.push_back(dim.has_dim_value() ? dim.dim_value() : kUnknownDim);
  return shape;
}

using Handler = Result<Operand> (*)(Lowering&, const Node&);

Handler handler_of(const Node& node) {
  static const std::map<std::string_view, Handler> handlers{{"Add", lower_arithmetic},
                                                            {"AveragePool", lower_pool},
                                                            {"BatchNormalization", lower_batch_norm},
                                                            {"Cast", lower_cast},
                                                            {"Clip", lower_clip},
                                                            {"Concat", lower_concat},
                                                            {"Constant", lower_constant},
                                                            {"Conv", lower_conv},
                                                            {"Div", lower_arithmetic},
                                                            {"Dropout", lower_identity},
                                                            {"Flatten", lower_reshape},
                                                            {"Gemm", lower_matrix_product},
                                                            {"GlobalAveragePool", lower_global_pool},
                                                            {"GlobalMaxPool", lower_global_pool},
                                                            {"HardSigmoid", lower_activation},
                                                            {"Identity", lower_identity},
                                                            {"LeakyRelu", lower_activation},
                                                            {"Log", lower_log},
                                                            {"LogSoftmax", lower_softmax},
                                                            {"MatMul", lower_matrix_product},
                                                            {"MaxPool", lower_pool},
                                                            {"Mul", lower_arithmetic},
                                                            {"PRelu", lower_prelu},
                                                            {"Pad", lower_pad},
                                                            {"ReduceMax", lower_reduce},
                                                            {"ReduceMean", lower_reduce},
                                                            {"Relu", lower_clip},
                                                            {"Reshape", lower_reshape},
                                                            {"Sigmoid", lower_activation},
                                                            {"Softmax", lower_softmax},
                                                            {"Squeeze", lower_reshape},
                                                            {"Sub", lower_arithmetic},
                                                            {"Sum", lower_arithmetic},
                                                            {"Tanh", lower_activation},
                                                            {"Transpose", lower_transpose},
                                                            {"Unsqueeze", lower_reshape}};
  const auto found = handlers.find(node.op_type());
  return found == handlers.end() || !is_standard(node) ? nullptr : found->second;
}

Error refusal(const Node& node, const Error& cause) {
  return with_context(cause, fmt::format("{} cannot run privately", node_label(node)));
}

class GraphWalk {
 public:
  explicit GraphWalk(const onnx::ModelProto& model) : graph_(model.graph()) {
    for (const auto& set : model.opset_import())
      if (set.domain().empty() || set.domain() == "ai.onnx") g_.opset = set.version();
    for (const onnx::TensorProto& tensor : graph_.initializer()) g_.operands[tensor.name()] = stored_operand(tensor);
    for (const Node& node : graph_.node())
      for (const std::string& name : node.input()) g_.readers[name].push_back(&node);
    for (const auto& value : graph_.output()) g_.readers[value.name()].push_back(nullptr);
    for (const auto* values : {&graph_.value_info(), &graph_.output()})
      for (const auto& value : *values) g_.declared[value.name()] = shape_of(value);
  }

  Result<Lowered> run(std::span<const TensorSpec> given) && {
    // First, so that a missing operator is reported rather than a size or a type that follows from it.
    TIDELINE_CHECK_OK(check_operators());
    for (const auto& value : graph_.input())
      if (!g_.operands.contains(value.name())) TIDELINE_CHECK_OK(add_input(value, given));
    for (const Node& node : graph_.node())
      if (const Status status = add_node(node); !status) return refusal(node, status.error());
    for (const auto& value : graph_.output()) TIDELINE_CHECK_OK(add_output(value.name()));
    TIDELINE_TRY(Lowered lowered, std::move(g_.builder).finish());
    lowered.approximations.assign(g_.approximations.begin(), g_.approximations.end());
    return lowered;
  }

 private:
  // Nodes of constants alone may be of any kind: they often only compute the target of a Reshape.
  Status check_operators() const {
    std::set<std::string_view> variable;
    for (const auto& value : graph_.input())
      if (!g_.operands.contains(value.name())) variable.insert(value.name());
    const auto is_variable = [&](const std::string& name) { return variable.contains(name); };
    for (const Node& node : graph_.node()) {
      if (std::ranges::none_of(node.input(), is_variable) && std::ranges::none_of(captured_names(node), is_variable)) continue;
      if (handler_of(node) == nullptr) return refusal(node, unsupported("the protocol lacks this operator"));
      variable.insert(node.output().begin(), node.output().end());
    }
    return {};
  }

  void define(const std::string& name, Operand operand) {
    operand.exclusive = operand.exclusive && g_.readers[name].size() == 1;
    g_.operands[name] = std::move(operand);
  }

  Status add_input(const onnx::ValueInfoProto& value, std::span<const TensorSpec> given) {
    TensorSpec spec{value.name(), DType::kFloat32, {}};
    spec.shape = shape_of(value);
    const auto found = std::ranges::find(given, spec.name, &TensorSpec::name);
    if (found != given.end() && element_count(spec.shape) == 0) spec.shape = found->shape;
    const bool is_float = value.type().tensor_type().elem_type() == onnx::TensorProto::FLOAT;
    if (const Status status = is_float ? check_shape(spec.shape) : unsupported("it must be float32"); !status)
      return unsupported(fmt::format("tensor '{}' cannot be shared: {}", printable(spec.name), status.error().message));
    define(spec.name, shared_operand(g_.builder.input(spec), spec.shape));
    return {};
  }

  Status add_output(const std::string& name) {
    const auto found = g_.operands.find(name);
    if (found == g_.operands.end() || !found->second.gate)
      return unsupported(fmt::format("output '{}' is not the first output of a layer", printable(name)));
    const Operand& operand = found->second;
    if (operand.transposition) return refusal(*operand.transposition->node, unsupported(std::string(kTransposeRule)));
    Output output{.gate = *operand.gate, .finish = operand.finish, .length = operand.length, .stride = operand.stride};
    output.spec = {name, DType::kFloat32, operand.shape};
    g_.builder.output(std::move(output), operand.activation);
    return {};
  }

  Status add_node(const Node& node) {
    if (node.output_size() == 0) return malformed("it has no output");
    g_.builder.set_origin(node_label(node));
    const bool shared = std::ranges::any_of(node.input(), [&](const std::string& name) { return g_.is_shared(name); });
    const Handler handler = handler_of(node);
    const bool keeps_data = handler == lower_identity || handler == lower_reshape || handler == lower_constant;
    Result<Operand> result = handler != nullptr && (shared || keeps_data) ? handler(g_, node) : Operand{};
    if (!result && shared) return std::move(result).error();
    Operand operand = result ? std::move(*result) : Operand{};
    if (operand.gate) TIDELINE_CHECK_OK(check_shape(operand.shape));
    if (g_.builder.gate_count() > kGatesMax || g_.builder.secret_total() > kElementsMax)
      return unsupported(
          fmt::format("the layers up to it have more than {} weights or {} gates; use a later cut or a smaller model",
                      kElementsMax, kGatesMax));
    if (operand.source == nullptr || operand.finish == Finish::kNone) operand.source = &node;
    for (int i = 1; i < node.output_size(); ++i) define(node.output(i), {.source = &node});
    define(node.output(0), std::move(operand));
    return {};
  }

  const onnx::GraphProto& graph_;
  Lowering g_;
};

}  // namespace

Result<Lowered> lower(std::string_view onnx, std::span<const TensorSpec> inputs) {
  Sha256 unused;
  const Result<onnx::ModelProto> model = read_onnx(onnx, {}, unused);
  if (!model) return with_context(model.error(), "the model cannot be read");
  return GraphWalk(*model).run(inputs);
}

}  // namespace tideline::twoparty
