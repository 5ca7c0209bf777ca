#include "models/model/newest_opset.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace tideline {
namespace {

constexpr std::int64_t kNewestOpset = 29;
// Gemm, GatherND and ScatterND are not listed: they only accept further ranks or types, which the engine refuses.
constexpr auto kNewOrRedefined = std::to_array<std::string_view>({"CausalConvWithState", "DequantizePacked", "Expm1", "GeGLU",
                                                                  "GroupedMatMul", "HammingWindow", "LinearAttention", "Log1p",
                                                                  "LogCumSumExp", "MeanVarianceNormalization", "Pack", "Unpack"});
// The engine implements these up to opset 27. Opset 28 only added types, an attribute and an operator, which 27 refuses.
constexpr std::int64_t kIncompleteOpset = 28;
constexpr auto kWithoutKernel = std::to_array<std::string_view>(
    {"DequantizeLinear", "Optional", "OptionalGetElement", "OptionalHasElement", "QuantizeLinear"});

bool is_standard_domain(std::string_view domain) { return domain.empty() || domain == "ai.onnx"; }

bool needs_newest_opset(const onnx::NodeProto& node) {
  // The engine would ignore this new reduction. A function's caller may supply it.
  const auto may_be_mean = [](const onnx::AttributeProto& attribute) {
    return attribute.name() == "reduction" && (attribute.s() == "mean" || attribute.has_ref_attr_name());
  };
  return std::ranges::count(kNewOrRedefined, node.op_type()) > 0 ||
         (node.op_type().starts_with("Scatter") && std::ranges::any_of(node.attribute(), may_be_mean));
}

bool lacks_kernel(const onnx::NodeProto& node) { return std::ranges::count(kWithoutKernel, node.op_type()) > 0; }

using OperatorTest = bool (*)(const onnx::NodeProto&);

// Of a graph or a function. Recursion is bounded by the parser's limit.
template <class Body>
bool body_has_operator(const Body& body, OperatorTest test) {
  for (const onnx::NodeProto& node : body.node()) {
    if (is_standard_domain(node.domain()) && test(node)) return true;
    for (const onnx::AttributeProto& attribute : node.attribute())
      if (body_has_operator(attribute.g(), test)) return true;
  }
  return false;
}

bool model_has_operator(const onnx::ModelProto& model, OperatorTest test) {
  return body_has_operator(model.graph(), test) ||
         std::ranges::any_of(model.functions(), [&](const auto& function) { return body_has_operator(function, test); });
}

bool imports_opset(const onnx::ModelProto& model, std::int64_t version) {
  return std::ranges::any_of(model.opset_import(),
                             [&](const auto& opset) { return is_standard_domain(opset.domain()) && opset.version() == version; });
}

void lower_imports(onnx::ModelProto& model, std::int64_t version) {
  const auto lower = [&](auto& importer) {
    for (onnx::OperatorSetIdProto& opset : *importer.mutable_opset_import())
      if (is_standard_domain(opset.domain()) && opset.version() == version) opset.set_version(version - 1);
  };
  lower(model);
  for (onnx::FunctionProto& function : *model.mutable_functions()) lower(function);
}

}  // namespace

void lower_newest_opset(onnx::ModelProto& model) {
  if (imports_opset(model, kNewestOpset) && !model_has_operator(model, needs_newest_opset)) lower_imports(model, kNewestOpset);
  if (imports_opset(model, kIncompleteOpset) && model_has_operator(model, lacks_kernel)) lower_imports(model, kIncompleteOpset);
}

}  // namespace tideline
