#include "models/load/result_parts.h"

#include <algorithm>
#include <array>
#include <initializer_list>

#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// Shorter unit vectors are directions or rotations, whose numbers are read one by one.
constexpr std::int64_t kEmbeddingWidthMin = 8;

bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::ranges::find(words, word) != words.end();
}

bool mentions(std::string_view name, std::initializer_list<std::string_view> words) {
  const std::string small = lower_case(name);
  return std::ranges::any_of(words, [&](std::string_view word) { return small.find(word) != std::string::npos; });
}

// The dimensions behind the batch that are longer than 1.
std::vector<std::int64_t> long_dimensions(const TensorSpec& spec) {
  std::vector<std::int64_t> sizes;
  for (std::size_t i = spec.shape.size() > 1 ? 1 : 0; i < spec.shape.size(); ++i)
    if (spec.shape[i] != 1) sizes.push_back(spec.shape[i]);
  return sizes;
}

// Classes for each pixel are a mask. One score is no choice among classes.
ResultType type_of_scores(const TensorSpec& spec) {
  const std::size_t dimensions = long_dimensions(spec).size();
  return dimensions == 0 ? ResultType::kValues : dimensions >= 3 ? ResultType::kMasks : ResultType::kClasses;
}
ResultType type_of_labels(const TensorSpec& spec) {
  return long_dimensions(spec).size() >= 2 ? ResultType::kMasks : ResultType::kClasses;
}

// The op that makes the tensor's values, behind those that only move, convert, select or `also` them. Null for an input.
const Op* maker_of(const Graph& graph, TensorId tensor, std::initializer_list<std::string_view> also = {}) {
  while (graph.tensor(tensor).producer != kNoOp) {
    const Op& op = graph.op(graph.tensor(tensor).producer);
    const auto is_variable = [&](TensorId input) { return !graph.tensor(input).is_constant; };
    const auto variable = std::ranges::find_if(op.inputs, is_variable);
    const bool moves = is_among(op.type, {"Identity", "Reshape", "Flatten", "Squeeze", "Unsqueeze", "Transpose", "Cast",
                                          "Dropout", "Expand", "QuantizeLinear", "DequantizeLinear"});
    const bool passes = is_among(op.type, also) && std::ranges::count_if(op.inputs, is_variable) == 1;
    if ((!moves && !passes) || variable == op.inputs.end()) return &op;
    tensor = *variable;
  }
  return nullptr;
}

// An L2 or layer normalisation, as one op or as a division by a norm, perhaps with pooling behind it.
bool is_normalised(const Graph& graph, TensorId tensor) {
  const Op* op = maker_of(graph, tensor, {"Add", "Mul", "Gather", "Slice", "ReduceMean"});
  if (op == nullptr) return false;
  if (op->type != "Div" || op->inputs.size() != 2)
    return is_among(op->type, {"LpNormalization", "LayerNormalization", "SkipLayerNormalization", "RMSNormalization"});
  const Op* divisor = maker_of(graph, op->inputs[1], {"Clip", "Max", "Add"});
  return divisor != nullptr && is_among(divisor->type, {"ReduceL2", "Sqrt"});
}

std::optional<ResultType> type_in_model(const Graph& graph, const TensorSpec& spec) {
  const auto id = std::ranges::find(graph.outputs, spec.name, [&](TensorId output) { return graph.tensor(output).spec.name; });
  if (id == graph.outputs.end()) return std::nullopt;
  const Op* maker = maker_of(graph, *id);
  const std::string type = maker == nullptr ? "" : maker->type;
  if (is_among(type, {"Softmax", "LogSoftmax", "Hardmax"})) return type_of_scores(spec);
  if (!is_among(to_string(spec.dtype), {"float32", "float16", "float64", "bfloat16"})) {
    const bool has_labels = spec.dtype == DType::kBool || is_among(type, {"ArgMax", "ArgMin", "ArrayFeatureExtractor"}) ||
                            type.ends_with("Classifier") || mentions(spec.name, {"label", "class"});
    if (spec.dtype == DType::kString) return has_labels ? ResultType::kClasses : ResultType::kText;
    return has_labels ? std::optional(type_of_labels(spec)) : std::nullopt;
  }
  if (type.ends_with("Classifier")) return type_of_scores(spec);
  // Each of these probabilities is a result of its own, so the largest does not stand for them.
  if (type == "Sigmoid" || type.ends_with("Regressor")) return ResultType::kValues;
  if (mentions(spec.name, {"logits", "probabilit", "probs"})) return type_of_scores(spec);
  const std::vector<std::int64_t> sizes = long_dimensions(spec);
  if (sizes.empty()) return ResultType::kValues;
  if (sizes.size() <= 2 && sizes.back() >= kEmbeddingWidthMin &&
      (mentions(spec.name, {"embed", "hidden_state", "pooler", "feature"}) || is_normalised(graph, *id)))
    return ResultType::kEmbeddings;
  return std::nullopt;
}

std::optional<ResultType> declared_type(const std::vector<ResultSection>& sections, const std::string& tensor) {
  for (const std::string& name : {tensor, std::string()})
    if (const auto found = std::ranges::find(sections, name, &ResultSection::tensor); found != sections.end()) return found->type;
  return std::nullopt;
}

// Of steps that make classes, boxes or text.
std::optional<ResultPart> part_of_step(const OutputStep& last, std::span<const TensorSpec> outputs) {
  const std::string name(to_string(last.kind));
  switch (last.kind) {
    case OutputKind::kTopk: return ResultPart{name, ResultType::kClasses, 1, last.k};
    case OutputKind::kCtc: return ResultPart{"text", ResultType::kText, 1};
    case OutputKind::kArgmax: return ResultPart{name, type_of_labels(outputs[0])};
    case OutputKind::kBoxes:
    case OutputKind::kNms:
    case OutputKind::kTextBoxes: return ResultPart{"boxes", ResultType::kBoxes};
    default: return std::nullopt;
  }
}

std::optional<ResultType> type_of_output(const Graph& graph, const Chain& chain, const Configured& configured,
                                         const TensorSpec& spec) {
  const bool has_exits = !configured.exit_names().empty();
  if (chain.output_steps.empty()) {
    const std::optional<ResultType> type = type_in_model(graph, spec);
    const bool has_exit_gates =
        std::ranges::any_of(configured.gates, [](const GateSection& gate) { return std::holds_alternative<ExitGate>(gate); });
    return !type && has_exit_gates ? type_of_scores(spec) : type;
  }
  switch (chain.output_steps.back().kind) {
    case OutputKind::kThreshold: return type_of_labels(spec);
    case OutputKind::kSoftmax: return type_of_scores(spec);
    default: break;
  }
  const bool has_labels = !configured.output->labels.empty() || !configured.output->labels_file.empty();
  return has_labels || has_exits ? type_of_scores(spec) : ResultType::kValues;
}

}  // namespace

Result<ResultParts> find_result_parts(const Graph& graph, const Chain& chain, const Configured& configured) {
  const std::vector<TensorSpec>& tensors = chain.cuts.back().tensors;
  const auto outputs = std::span(tensors).first(tensors.size() - std::min(tensors.size(), chain.state.size()));
  if (!chain.output_steps.empty())
    if (std::optional<ResultPart> part = part_of_step(chain.output_steps.back(), outputs)) return ResultParts{std::move(*part)};
  std::vector<std::string> names;
  for (const TensorSpec& spec : outputs) names.push_back(spec.name);
  for (const ResultSection& section : configured.results)
    if (!section.tensor.empty() && std::ranges::count(names, section.tensor) == 0)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("`results` names '{}', but the result consists of {}", printable(section.tensor),
                               printable(fmt::format("{}", fmt::join(names, ", ")), 400))};
  ResultParts parts;
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    std::optional<ResultType> type = declared_type(configured.results, names[i]);
    for (const ValueSection& value : configured.named_values) {
      if (value.tensor.empty() ? i != 0 : value.tensor != names[i] && outputs.size() > 1) continue;
      parts.push_back({.name = value.name, .tensor = i, .value = value});
      if (!type) type = ResultType::kValues;
    }
    if (!type) type = type_of_output(graph, chain, configured, outputs[i]);
    parts.push_back({.name = names[i], .type = type.value_or(ResultType::kValues), .tensor = i, .is_assumed = !type});
  }
  return parts;
}

}  // namespace tideline
