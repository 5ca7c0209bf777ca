#include "runtime/deploy/cut_room.h"

#include <fmt/format.h>

#include "planning/choose/other_cuts.h"

namespace tideline {

Status check_room_for_cut(ClusterClient& client, const Cluster& cluster, const Chain& chain, const Plan& plan,
                          const CancelToken& cancel) {
  // While it loads a segment, a node holds the file, the engine's weights and their packed form.
  constexpr Bytes kCopiesWhileLoading = 3;
  const LastCut cut = last_cut_of(plan).value();
  for (const PlanSegment& segment : plan.segments) {
    if (segment.at != cut.at && segment.at != cut.at + 1) continue;
    TIDELINE_TRY(const wire::NodeStatus status,
                 client.status(node_index(cluster, segment.node), {deadline_in(limits::kRequestDeadlineDefault), cancel}));
    if ((status.capabilities & wire::kCapLoad) == 0)
      return Error{ErrorCode::kUnsupported, fmt::format("{} runs an earlier release", segment.node)};
    Bytes weights = 0, activations = 0;
    for (std::uint32_t block = segment.first_block; block <= segment.last_block; ++block) {
      weights += chain.blocks[block].parameter_bytes;
      activations = std::max(activations, chain.blocks[block].activation_bytes);
    }
    const Bytes needed = kCopiesWhileLoading * weights + status.workers * activations;
    if (status.memory_max_bytes > 0 && status.memory_bytes + needed > status.memory_max_bytes)
      return Error{ErrorCode::kOverloaded, fmt::format("{} lacks {} of free memory", segment.node, format_bytes(needed))};
  }
  return {};
}

}  // namespace tideline
