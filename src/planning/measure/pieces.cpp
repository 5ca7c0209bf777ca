#include "planning/measure/pieces.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "core/base/device.h"
#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

constexpr Bytes kMeasuredPieceBytesMax = 64'000'000;
// A full profile loads the weights dozens of times.
constexpr Bytes kWholeProfileBytesMax = 1'000'000'000;

// The engine's copies of one node of the graph while it loads. Measured on a Piper voice, which has 6,400 nodes.
constexpr Bytes kGraphNodeBytes = 12'000;

// The CPU computes most float16 ops in float32, and converts their weights when it loads them.
Bytes widened_bytes(const Graph& graph, const Op& op) {
  const auto is_half = [&](TensorId id) {
    return graph.tensor(id).is_constant && graph.tensor(id).spec.dtype == DType::kFloat16;
  };
  return op.type != "Gather" && std::ranges::any_of(op.inputs, is_half) ? op.parameter_bytes : 0;
}

Bytes packed_bytes(const Graph& graph, const Block& block) {
  Bytes most = 0;
  for (const OpId id : block.ops) {
    const Op& op = graph.op(id);
    // Reordering the weights of a 2-D convolution goes through further copies.
    const bool is_reordered = op.type == "Conv" && graph.tensor(op.inputs.front()).measured_shape.size() == 4;
    const Bytes copies = op.type == "Gather" ? 0 : is_reordered ? 3 : 1;
    most = std::max(most, copies * op.parameter_bytes + 3 * widened_bytes(graph, op));
  }
  return most;
}

std::string work_of(const Graph& graph, const Block& block) {
  std::string text;
  for (const OpId id : block.ops) {
    const Op& op = graph.op(id);
    text += fmt::format("|{} {} {} {}", op.domain, op.type, op.flops, op.parameter_bytes);
    // Their work depends on bodies that are not compared.
    if (op.type == "If" || op.type == "Loop" || op.type == "Scan") text += op.name;
    for (const std::vector<TensorId>* ids : {&op.inputs, &op.outputs})
      for (const TensorId tensor : *ids)
        text += describe(TensorSpec{"", graph.tensor(tensor).spec.dtype, graph.tensor(tensor).measured_shape});
  }
  return text;
}

Bytes weight_bytes_on_cpu(const Graph& graph, const Block& block) {
  Bytes bytes = block.parameter_bytes;
  if (graph.parameter_bytes < kMarginFromBytes) return bytes;
  for (const OpId id : block.ops) {
    const Op& op = graph.op(id);
    const auto constants = std::ranges::count_if(op.inputs, [&](TensorId input) { return graph.tensor(input).is_constant; });
    bytes += widened_bytes(graph, op) + (1 + static_cast<Bytes>(constants)) * kGraphNodeBytes;
  }
  return bytes;
}

Bytes working_bytes(const Graph& graph, const Block& block) {
  if (graph.parameter_bytes < kMarginFromBytes || block.is_step()) return block.activation_bytes;
  // Packing ends before the first run. The margins are for scratch space, the arena's rounding and the heap's fragments.
  return std::max(block.activation_bytes * 3 / 2, packed_bytes(graph, block) * 5 / 4);
}

}  // namespace

void estimate_memory(const Graph& graph, const Chain& chain, Profile& profile) {
  const bool is_cpu = device_of_engine(profile.engine) == "cpu";
  for (std::size_t k = 0; k < profile.blocks.size(); ++k) {
    const Block& block = chain.blocks[k];
    profile.blocks[k].parameter_bytes = is_cpu ? weight_bytes_on_cpu(graph, block) : block.parameter_bytes;
    profile.blocks[k].activation_bytes = working_bytes(graph, block);
  }
}

bool needs_pieces(const Graph& graph, const Chain& chain, Bytes memory) {
  // The reference, a batch of segments and the copies made while loading; and the values of all cuts, which are kept.
  Bytes bytes = kProcessBytes + 3 * std::ranges::max(chain.blocks, {}, &Block::activation_bytes).activation_bytes;
  Bytes weights = graph.parameter_bytes;
  for (const Block& block : chain.blocks) weights += weight_bytes_on_cpu(graph, block) - block.parameter_bytes;
  Bytes cuts = 0;
  for (const Cut& cut : chain.cuts) cuts += cut.bytes;
  bytes += 3 * weights + cuts;
  // Cuts through long attention matrices. Models of images keep the full profile, because their plans depend on codecs.
  const bool has_images =
      std::ranges::any_of(chain.cuts[chain.input_cut()].tensors, [](const TensorSpec& spec) { return spec.shape.size() >= 4; });
  if (!has_images && cuts > kWholeProfileBytesMax) return true;
  return graph.parameter_bytes > kWholeProfileBytesMax || bytes > std::max(memory, kMemoryCeilingMin);
}

bool can_measure(const Graph& graph, const Chain& chain, SegmentRange range, Bytes memory) {
  Bytes weights = 0, working = 0;
  for (std::uint32_t k = range.first; k <= range.last; ++k) {
    weights += weight_bytes_on_cpu(graph, chain.blocks[k]);
    working = std::max(working, chain.blocks[k].activation_bytes + packed_bytes(graph, chain.blocks[k]));
  }
  return kProcessBytes + weights + working <= std::max(memory, kMemoryCeilingMin);
}

ProfilePieces profile_pieces(const Graph& graph, const Chain& chain, Bytes memory) {
  const Bytes most = std::min(std::max(memory, kMemoryCeilingMin) / 8, kMeasuredPieceBytesMax);
  ProfilePieces pieces;
  std::map<std::string, std::uint32_t> seen;
  Bytes bytes = 0;  // of weights, since the last range began
  for (std::uint32_t k = 0; k < chain.block_count(); ++k) {
    const Block& block = chain.blocks[k];
    pieces.original.push_back(block.is_step() ? k : seen.try_emplace(work_of(graph, block), k).first->second);
    bytes += block.parameter_bytes;
    if (block.is_step() || pieces.original[k] != k) continue;
    if (pieces.ranges.empty() || bytes > most) {
      pieces.ranges.push_back({k, k});
      bytes = block.parameter_bytes;
    }
    pieces.ranges.back().last = k;
  }
  return pieces;
}

}  // namespace tideline
