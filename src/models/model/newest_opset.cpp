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

bool is_standard_domain(std::string_view domain) { return domain.empty() || domain == "ai.onnx"; }

// Of a graph or a function. Recursion is bounded by the parser's limit.
template <class Body>
bool needs_newest_opset(const Body& body) {
  for (const onnx::NodeProto& node : body.node()) {
    if (is_standard_domain(node.domain()) && std::ranges::count(kNewOrRedefined, node.op_type()) > 0) return true;
    for (const onnx::AttributeProto& attribute : node.attribute()) {
      // The engine would ignore this new reduction. A function's caller may supply it.
      const bool may_be_mean = attribute.name() == "reduction" && (attribute.s() == "mean" || attribute.has_ref_attr_name());
      if (may_be_mean && node.op_type().starts_with("Scatter")) return true;
      if (needs_newest_opset(attribute.g())) return true;
    }
  }
  return false;
}

bool is_newest_opset(const onnx::OperatorSetIdProto& opset) {
  return is_standard_domain(opset.domain()) && opset.version() == kNewestOpset;
}

// Of a model or a function.
template <class Importer>
void lower_import(Importer& importer) {
  for (onnx::OperatorSetIdProto& opset : *importer.mutable_opset_import())
    if (is_newest_opset(opset)) opset.set_version(kNewestOpset - 1);
}

}  // namespace

void lower_newest_opset(onnx::ModelProto& model) {
  if (std::ranges::none_of(model.opset_import(), is_newest_opset) || needs_newest_opset(model.graph()) ||
      std::ranges::any_of(model.functions(), needs_newest_opset<onnx::FunctionProto>))
    return;
  lower_import(model);
  for (onnx::FunctionProto& function : *model.mutable_functions()) lower_import(function);
}

}  // namespace tideline
