#include "models/model/ranking_blocks.h"

#include <algorithm>

#include "models/model/exits.h"

namespace tideline {

std::optional<Graph> without_ranking(const Graph& graph) {
  if (graph.outputs.empty()) return std::nullopt;
  // The ranking ends in Where(is_above_label, mask, Cast(scores)).
  std::vector<TensorId> outputs = graph.outputs;
  for (const std::string_view type : {"Where", "Cast"}) {
    const GraphTensor& tensor = graph.tensor(outputs.front());
    if (tensor.producer == kNoOp || !tensor.spec.name.starts_with(kRankingPrefix)) return std::nullopt;
    const Op& op = graph.op(tensor.producer);
    if (op.type != type || op.inputs.empty()) return std::nullopt;
    outputs.front() = op.inputs.back();
  }
  return for_outputs(graph, std::move(outputs));
}

std::vector<std::vector<OpId>> ops_with_ranking(const Graph& graph, const Chain& plain) {
  std::vector<std::vector<OpId>> blocks;
  std::vector<std::optional<std::size_t>> block_of(graph.ops.size());
  for (const Block& block : plain.blocks) {
    for (const OpId id : block.ops) block_of[index(id)] = blocks.size();
    blocks.push_back(block.ops);
  }
  for (std::uint32_t i = 0; i < graph.ops.size(); ++i) {
    const Op& op = graph.ops[i];
    if (block_of[i] || op.is_dead || op.is_constant) continue;
    std::size_t earliest = plain.input_cut();
    for (const TensorId input : op.inputs)
      if (const OpId producer = graph.tensor(input).producer; producer != kNoOp)
        earliest = std::max(earliest, block_of[index(producer)].value_or(0));
    block_of[i] = earliest;
    blocks[earliest].push_back(OpId{i});
  }
  return blocks;
}

}  // namespace tideline
