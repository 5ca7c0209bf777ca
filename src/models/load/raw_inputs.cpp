#include "models/load/raw_inputs.h"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "models/load/configured.h"
#include "models/load/inputs.h"
#include "models/model/fixed_filter.h"

namespace tideline {
namespace {

// Parts of operator names, so that quantised and fused forms count too.
constexpr std::array<std::string_view, 12> kLearnedOperators{"Conv",       "Gemm",       "MatMul",    "Einsum",
                                                             "LSTM",       "GRU",        "RNN",       "Attention",
                                                             "EmbedLayer", "Classifier", "Regressor", "TreeEnsemble"};
// A colour conversion has a matrix of 3 x 3 and three offsets.
constexpr std::uint64_t kColourWeightsMax = 12;
// A table with rows up to this length is a palette, and not an embedding.
constexpr std::int64_t kPaletteWidthMax = 4;

// Exports write blurring, scaling, edge filters and space-to-depth as convolutions. Their result is still the picture, and so is
// that of any convolution from three channels to three.
bool may_output_pixels(const Model& model, const Op& op) {
  if (op.type.find("Conv") == std::string::npos || op.inputs.empty() || op.outputs.empty()) return false;
  const auto is_image = [&](TensorId id) {
    constexpr std::int64_t kColours = 3;
    const std::vector<std::int64_t>& shape = model.graph().tensor(id).measured_shape;
    return shape.size() == 4 && shape[1] <= kColours;
  };
  return (is_image(op.inputs.front()) && is_image(op.outputs.front())) || has_fixed_filter(model, op);
}

bool is_learned_layer(const Model& model, const Op& op) {
  if (may_output_pixels(model, op)) return false;
  const Graph& graph = model.graph();
  if (op.type == "Gather") {
    const GraphTensor& table = graph.tensor(op.inputs.front());
    const std::vector<std::int64_t>& shape = table.is_measured ? table.measured_shape : table.spec.shape;
    return table.is_constant && shape.size() == 2 && shape.back() > kPaletteWidthMax;
  }
  // Classical models have their weights in attributes.
  return (op.parameters > kColourWeightsMax || op.domain == "ai.onnx.ml") &&
         std::ranges::any_of(kLearnedOperators, [&](std::string_view part) { return op.type.find(part) != std::string::npos; });
}

// Every layer of a transformer reads a form of its attention mask, and every quantised layer a scale. Following masks, lengths
// and single numbers would therefore leave no cut.
bool spreads_input(const GraphTensor& tensor) {
  if (!tensor.is_measured) return true;
  const DType type = tensor.spec.dtype;
  const bool is_integer = type == DType::kInt64 || type == DType::kInt32 || type == DType::kBool;
  if (tensor.producer == kNoOp && is_integer && tensor.measured_shape.size() <= 2) return false;
  return std::ranges::any_of(tensor.measured_shape, [](std::int64_t size) { return size != 1; });
}

// The ops whose segments contain that weight. Constant ops are copied into the segment that needs them.
std::set<OpId> readers_of_weight(const Graph& graph, TensorId weight) {
  std::set<OpId> readers;
  for (std::vector<TensorId> pending{weight}; !pending.empty();) {
    const GraphTensor& tensor = graph.tensor(pending.back());
    pending.pop_back();
    for (const OpId id : tensor.consumers)
      if (const Op& op = graph.op(id); readers.insert(id).second && op.is_constant)
        pending.insert(pending.end(), op.outputs.begin(), op.outputs.end());
  }
  std::erase_if(readers, [&](OpId id) { return graph.op(id).is_constant || graph.op(id).is_dead; });
  return readers;
}

std::vector<TensorId> private_defaults(const Graph& graph, const ModelArguments& arguments,
                                       const std::vector<std::string>& fixed) {
  const auto replaced = replaced_defaults(graph, arguments);
  std::vector<TensorId> found;
  for (const TensorId id : graph.default_inputs)
    if (const std::string& name = graph.tensor(id).spec.name; replaced.contains(name) && std::ranges::count(fixed, name) == 0)
      found.push_back(id);
  return found;
}

}  // namespace

std::map<std::string, std::string> replaced_defaults(const Graph& graph, const ModelArguments& arguments) {
  std::map<std::string, std::string> files;
  const bool has_folder = !graph.default_inputs.empty() && !arguments.input.empty() && is_folder(arguments.input);
  for (const TensorId id : graph.default_inputs) {
    const std::string& name = graph.tensor(id).spec.name;
    std::string path = has_folder ? find_input_file(arguments.input, name) : "";
    for (const std::string& value : arguments.values)
      if (value.starts_with(name + "=")) path = value.substr(name.size() + 1);
    if (!path.empty()) files[name] = std::move(path);
  }
  return files;
}

Result<std::uint32_t> first_feature_cut(const Model& model, const Chain& chain, const ModelArguments& arguments) {
  const Graph& graph = model.graph();
  std::vector<std::string> fixed;
  // Standard input has been read already.
  if (graph.inputs.size() + graph.default_inputs.size() > 1 && arguments.config != kStandardInput) {
    TIDELINE_TRY(const Configured configured, configure({.config = arguments.config, .needs_labels = false}));
    fixed = configured.fixed_inputs();
  }
  std::set<TensorId> raw;
  for (const TensorId id : graph.inputs)
    if (std::ranges::count(fixed, graph.tensor(id).spec.name) == 0) raw.insert(id);
  std::set<OpId> default_readers;
  for (const TensorId id : private_defaults(graph, arguments, fixed)) default_readers.merge(readers_of_weight(graph, id));

  std::uint32_t cut = 0;
  bool has_learned_layer = false;
  const auto is_raw = [&](TensorId id) { return raw.contains(id); };
  const auto spreads = [&](TensorId id) { return is_raw(id) && spreads_input(graph.tensor(id)); };
  for (std::uint32_t k = 0; k < chain.block_count(); ++k)
    for (const OpId id : chain.blocks[k].ops) {
      const Op& op = graph.op(id);
      const bool reads_default = default_readers.contains(id);
      if (has_learned_layer && !reads_default && std::ranges::none_of(op.inputs, is_raw)) continue;
      cut = k + 1;
      if (is_learned_layer(model, op))
        has_learned_layer = true;
      else if (op.type != "Shape" && (reads_default || std::ranges::any_of(op.inputs, spreads)))
        raw.insert(op.outputs.begin(), op.outputs.end());
    }
  return has_learned_layer && std::ranges::none_of(graph.outputs, is_raw) ? cut : chain.block_count();
}

Status check_defaults_obey_noise(const Graph& graph, const Chain& chain, const ModelArguments& arguments,
                                 const std::vector<std::string>& fixed) {
  if (!chain.noise) return {};
  for (const TensorId input : private_defaults(graph, arguments, fixed)) {
    std::set<OpId> readers = readers_of_weight(graph, input);
    for (std::uint32_t k = 0; k < chain.noise_cut; ++k)
      for (const OpId id : chain.blocks[k].ops) readers.erase(id);
    if (!readers.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("noise: the value given for the input '{}' would reach the layer '{}' without noise: name a later "
                               "block under `after`, or list the input under `constants` if it may leave the source",
                               printable(graph.tensor(input).spec.name), printable(graph.op(*readers.begin()).name))};
  }
  return {};
}

}  // namespace tideline
