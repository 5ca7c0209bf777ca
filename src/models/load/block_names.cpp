#include "models/load/block_names.h"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "models/load/cut_width.h"
#include "models/model/quantised_groups.h"

namespace tideline {
namespace {

// A quantised model is cut where the integers cross: behind a layer's QuantizeLinear, and in front of a DequantizeLinear.
OpId quantiser_beside(const Graph& graph, OpId layer) {
  if (graph.op(layer).outputs.size() != 1) return layer;
  const TensorId output = graph.op(layer).outputs.front();
  if (const auto integers = quantised_source(graph, output); integers && graph.tensor(*integers).producer != kNoOp)
    return graph.tensor(*integers).producer;
  const std::vector<OpId>& readers = graph.tensor(output).consumers;
  return readers.size() == 1 && graph.op(readers.front()).type == "QuantizeLinear" ? readers.front() : layer;
}

}  // namespace

std::optional<std::uint32_t> block_number(const std::string& word) {
  std::uint32_t number = 0;
  const char* const end = word.data() + word.size();
  if (std::from_chars(word.data(), end, number) != std::from_chars_result{end, std::errc()}) return std::nullopt;
  return number;
}

bool has_block_number(const std::vector<std::string>& words) {
  return std::ranges::any_of(words, [](const std::string& word) { return block_number(word).has_value(); });
}

std::optional<OpId> find_layer(const Graph& graph, const std::string& word) {
  if (const auto op = std::ranges::find(graph.ops, word, &Op::name); op != graph.ops.end())
    return static_cast<OpId>(op - graph.ops.begin());
  for (const GraphTensor& tensor : graph.tensors)
    if (tensor.spec.name == word && tensor.producer != kNoOp) return tensor.producer;
  return std::nullopt;
}

Result<std::uint32_t> find_block(const Graph& graph, const Chain& chain, const std::string& word) {
  if (const auto number = block_number(word)) return *number;
  const auto refusal = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  std::vector<std::string_view> names;
  std::vector<std::uint32_t> found;
  for (std::uint32_t k = 0; k < chain.block_count(); ++k)
    if (names.emplace_back(chain.blocks[k].name) == word) found.push_back(k);
  if (found.size() == 1) return found.front();
  if (!found.empty())
    return refusal(fmt::format("blocks {} are all named '{}': give a number", fmt::join(found, ", "), printable(word)));
  const std::optional<OpId> layer = find_layer(graph, word);
  if (layer)
    for (const OpId last : {*layer, quantiser_beside(graph, *layer)})
      for (std::uint32_t k = chain.input_cut(); k < chain.output_cut(); ++k)
        if (chain.blocks[k].name == graph.op(last).name) return k;
  for (const Block& block : chain.blocks)
    if (layer && std::ranges::count(block.ops, *layer) > 0)
      return refusal(fmt::format("'{}' lies inside the block that ends with '{}': name that layer, or try a larger --cut-width",
                                 printable(word), printable(block.name)));
  return refusal(fmt::format("no layer is named '{}'{}", printable(word), instead_of(word, names)));
}

Result<std::uint32_t> blocks_before_cut(const Graph& graph, const Chain& chain, const std::string& word) {
  TIDELINE_TRY(const std::uint32_t block, find_block(graph, chain, word));
  return block_number(word) ? block : block + 1;
}

std::string numbered_cuts_note(const LoadedModel& loaded, const std::vector<std::string>& cuts) {
  std::vector<std::string> taken;
  for (const std::string& word : cuts)
    if (const auto cut = block_number(word); cut && *cut > 0 && *cut < loaded.chain.block_count())
      taken.push_back(fmt::format("cut {} is after {}", *cut, printable(loaded.chain.blocks[*cut - 1].name)));
  if (taken.empty() || default_cut_width(loaded) == loaded.cut_width) return {};
  return fmt::format(
      "{}; `tideline plan` and `tideline inspect` number this model's blocks differently, so prefer the layer's name",
      fmt::join(taken, ", "));
}

}  // namespace tideline
