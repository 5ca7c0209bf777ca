#include "models/load/cut_width.h"

#include <algorithm>

#include <fmt/format.h>

#include "models/load/block_names.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

// Of the work of all blocks that of the largest one, which no plan divides.
double largest_part(const Chain& chain) {
  double all = 0;
  double largest = 0;
  for (const Block& block : chain.blocks) {
    all += static_cast<double>(block.flops);
    largest = std::max(largest, static_cast<double>(block.flops));
  }
  return all > 0 ? largest / all : 0;
}

constexpr std::uint32_t kChosenWidthMax = 4;
// A decoder also passes its mask, its lengths and its rotary tables from layer to layer.
constexpr std::uint32_t kDecoderWidthMax = 8;

}  // namespace

std::uint32_t chosen_width_max(const Model& model, const ChainOptions& options) {
  const bool may_be_decoder = has_many_ends(model.graph()) || model.graph().parameter_bytes >= kLargeModelBytes;
  return may_be_decoder && !options.input ? kDecoderWidthMax : kChosenWidthMax;
}

Result<Chain> cut_by_work(const Model& model, ChainOptions& options, std::string& note) {
  constexpr double kFewPlaces = 0.5;
  constexpr double kEnoughPlaces = 0.25;
  options.cut_width = 1;
  TIDELINE_TRY(Chain chain, make_chain(model.graph(), model.sha256(), options));
  if (largest_part(chain) <= kFewPlaces) return chain;
  const std::size_t narrow = chain.blocks.size();
  std::uint32_t chosen = 1;
  for (options.cut_width = 2; options.cut_width <= chosen_width_max(model, options) && largest_part(chain) > kEnoughPlaces;
       ++options.cut_width) {
    if (options.cut_width > kChosenWidthMax && largest_part(chain) <= kFewPlaces) break;
    TIDELINE_TRY(Chain wider, make_chain(model.graph(), model.sha256(), options));
    if (2 * largest_part(wider) > largest_part(chain)) continue;
    chain = std::move(wider);
    chosen = options.cut_width;
  }
  options.cut_width = chosen;
  if (chosen > 1)
    note = fmt::format("allowing cuts of up to {0} tensors (--cut-width {0}), which gives {1} blocks instead of {2}", chosen,
                       chain.blocks.size(), narrow);
  return chain;
}

ChainOptions chain_options_of(const LoadedModel& loaded) {
  ChainOptions options{.cut_width = loaded.cut_width, .input = loaded.chain.input};
  for (const LoadedExit& exit : loaded.exits) options.exits.push_back(exit.chain.exit->output);
  for (const LoadedGate& gate : loaded.exit_gates) options.exits.push_back(gate.chain.exit->output);
  return options;
}

std::uint32_t default_cut_width(const LoadedModel& loaded) {
  ChainOptions options = chain_options_of(loaded);
  std::string note;
  return cut_by_work(loaded.model, options, note) ? options.cut_width : loaded.cut_width;
}

std::optional<std::uint32_t> width_for_layers(const LoadedModel& loaded, std::vector<std::string> layers) {
  const Graph& graph = loaded.model.graph();
  std::erase_if(layers, [&](const std::string& name) { return !find_layer(graph, name); });
  const auto has_all = [&](const Chain& chain) {
    return std::ranges::all_of(layers, [&](const std::string& name) {
      return std::ranges::count(chain.blocks, name, &Block::name) > 0 || find_block(graph, chain, name).has_value();
    });
  };
  if (has_all(loaded.chain)) return std::nullopt;
  ChainOptions options = chain_options_of(loaded);
  for (options.cut_width = 1; options.cut_width <= kDecoderWidthMax; ++options.cut_width)
    if (const auto chain = make_chain(graph, loaded.model.sha256(), options); chain && has_all(*chain)) return options.cut_width;
  return std::nullopt;
}

}  // namespace tideline
