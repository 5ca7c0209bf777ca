#include "models/model/open_chain.h"

#include <algorithm>
#include <limits>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/graph_hash.h"
#include "models/model/quantised_groups.h"

namespace tideline {
namespace {

constexpr std::uint32_t kInNoBlock = std::numeric_limits<std::uint32_t>::max();

// The block of each op.
using OpBlocks = std::vector<std::uint32_t>;

std::vector<TensorId> outputs_of_chain(const Graph& graph, const Chain& chain) {
  std::vector<TensorId> outputs = graph.outputs;
  std::erase_if(outputs, [&](TensorId id) {
    return std::ranges::count(chain.cuts[chain.output_cut()].tensors, graph.tensor(id).spec.name, &TensorSpec::name) == 0;
  });
  return outputs;
}

// A size is read where its tensor is made, so that only the size travels. What follows from it, such as a mask, is computed where
// it is first needed. A layer moves forward if an earlier block needs the size of its result.
OpBlocks place_size_ops(const Graph& graph, const Chain& chain, const OpBlocks& given) {
  OpBlocks earliest = given;
  for (std::size_t i = 0; i < graph.ops.size(); ++i) {
    if (given[i] != kInNoBlock) continue;
    earliest[i] = chain.input_cut();
    for (const TensorId id : graph.ops[i].inputs)
      if (const OpId maker = graph.tensor(id).producer; maker != kNoOp)
        earliest[i] = std::max(earliest[i], earliest[index(maker)]);
  }
  OpBlocks placed = given;
  const auto need = [&](TensorId id, std::uint32_t block) {
    if (const GraphTensor& tensor = graph.tensor(id); tensor.producer != kNoOp && !tensor.is_constant)
      placed[index(tensor.producer)] = std::min(placed[index(tensor.producer)], block);
  };
  for (const TensorId id : outputs_of_chain(graph, chain)) need(id, chain.output_cut() - 1);
  const std::vector<bool> is_data = data_tensors(graph);
  for (std::size_t i = graph.ops.size(); i-- > 0;) {
    if (placed[i] == kInNoBlock) continue;
    if (std::ranges::any_of(graph.ops[i].inputs, [&](TensorId id) { return is_data[index(id)]; }))
      placed[i] = std::min(placed[i], earliest[i]);
    for (const TensorId id : graph.ops[i].inputs) need(id, placed[i]);
  }
  return placed;
}

Status refill_cuts(const Graph& graph, const OpBlocks& placed, Chain& chain) {
  std::vector<std::uint32_t> last_reader(graph.tensors.size(), 0);
  for (std::size_t i = 0; i < graph.ops.size(); ++i) {
    if (placed[i] == kInNoBlock) continue;
    // A segment receives the integers, and dequantises them again.
    for (const TensorId id : graph.ops[i].inputs) {
      std::uint32_t& last = last_reader[index(quantised_source(graph, id).value_or(id))];
      last = std::max(last, placed[i]);
    }
  }
  for (const TensorId id : outputs_of_chain(graph, chain)) last_reader[index(id)] = chain.output_cut() - 1;
  for (std::uint32_t cut = chain.input_cut() + 1; cut < chain.output_cut(); ++cut) chain.cuts[cut].tensors.clear();
  for (std::size_t i = 0; i < graph.tensors.size(); ++i) {
    const GraphTensor& tensor = graph.tensors[i];
    if (tensor.is_constant) continue;
    const std::uint32_t maker = tensor.producer == kNoOp ? chain.input_cut() : placed[index(tensor.producer)];
    for (std::uint32_t block = maker; block < last_reader[i]; ++block) {
      if (!tensor.is_measured || element_bytes(tensor.spec.dtype) == 0)
        return Error{ErrorCode::kUnsupported,
                     fmt::format("with open sizes, '{}' crosses a cut and cannot be sent: fix the sizes with --shape",
                                 printable(tensor.spec.name))};
      chain.cuts[block + 1].tensors.push_back({tensor.spec.name, tensor.spec.dtype, tensor.measured_shape});
    }
  }
  return {};
}

}  // namespace

Result<Chain> open_chain(const Graph& open, Chain fixed) {
  OpBlocks given(open.ops.size(), kInNoBlock);
  for (std::uint32_t k = 0; k < fixed.block_count(); ++k)
    for (const OpId id : fixed.blocks[k].ops) given[index(id)] = k;
  const OpBlocks placed = place_size_ops(open, fixed, given);
  if (placed == given) return fixed;
  for (Block& block : fixed.blocks) block.ops.clear();
  for (std::uint32_t i = 0; i < placed.size(); ++i)
    if (placed[i] != kInNoBlock) fixed.blocks[placed[i]].ops.push_back(OpId{i});
  const std::vector<TensorSpec> noisy = fixed.cuts[fixed.noise_cut].tensors;
  TIDELINE_CHECK_OK(refill_cuts(open, placed, fixed));
  const auto is_sent_anyway = [&](const TensorSpec& spec) {
    const auto tensor = std::ranges::find_if(open.tensors, [&](const GraphTensor& one) { return one.spec.name == spec.name; });
    const auto is_noisy = [&](TensorId id) {
      return std::ranges::count(noisy, open.tensor(id).spec.name, &TensorSpec::name) > 0;
    };
    return std::ranges::count(noisy, spec) > 0 ||
           (tensor->producer != kNoOp && std::ranges::all_of(open.op(tensor->producer).inputs, is_noisy));
  };
  if (fixed.noise && !std::ranges::all_of(fixed.cuts[fixed.noise_cut].tensors, is_sent_anyway))
    return Error{ErrorCode::kUnsupported, "noise: an open size would bypass the noise: fix the sizes with --shape"};
  return fixed;
}

}  // namespace tideline
