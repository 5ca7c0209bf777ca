#include "runtime/deploy/cut_room.h"

#include <fmt/format.h>

#include "planning/choose/other_cuts.h"

namespace tideline {

std::vector<CutMemory> memory_of_cut(const Chain& chain, const Plan& plan) {
  const LastCut cut = last_cut_of(plan).value();
  std::vector<CutMemory> memory;
  for (const PlanSegment& segment : plan.segments) {
    if (segment.at != cut.at && segment.at != cut.at + 1) continue;
    CutMemory& own = memory.emplace_back(CutMemory{segment.node});
    for (std::uint32_t block = segment.first_block; block <= segment.last_block; ++block) {
      own.weights += chain.blocks[block].parameter_bytes;
      own.activations = std::max(own.activations, chain.blocks[block].activation_bytes);
    }
  }
  return memory;
}

Status check_room_for_cut(ClusterClient& client, const Cluster& cluster, const std::vector<CutMemory>& memory,
                          const CancelToken& cancel) {
  // While it loads a segment, a node holds the file, the engine's weights and their packed form.
  constexpr Bytes kCopiesWhileLoading = 3;
  for (const CutMemory& segment : memory) {
    if (node_index(cluster, segment.node) == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument, "the cut names a node that is not on its route"};
    TIDELINE_TRY(const wire::NodeStatus status,
                 client.status(node_index(cluster, segment.node), {deadline_in(limits::kRequestDeadlineDefault), cancel}));
    const Bytes needed = kCopiesWhileLoading * segment.weights + status.workers * segment.activations;
    if (status.memory_max_bytes > 0 && status.memory_bytes + needed > status.memory_max_bytes)
      return Error{ErrorCode::kOverloaded, fmt::format("{} lacks {} of free memory", segment.node, format_bytes(needed))};
  }
  return {};
}

}  // namespace tideline
