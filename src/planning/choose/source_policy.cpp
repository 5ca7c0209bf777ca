#include "planning/choose/source_policy.h"

#include <algorithm>

#include <fmt/format.h>

namespace tideline {

Status SourcePolicy::check_plan(const Plan& plan, const Cluster& cluster, const Chain& chain) const {
  if (kept_blocks == 0) return {};
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  if (plan.tiling)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("tiles and strips send parts of the input to other nodes, but it must stay on '{}'", source)};
  // lower() refuses it.
  if (plan.segments.empty()) return {};
  const PlanSegment& first = plan.segments.front();
  const std::uint32_t done = (plan.route.empty() || first.at == 0) && first.node == source ? first.last_block + 1 : 0;
  if (done >= std::min({kept_blocks, chain.block_count(), chain.exit ? chain.exit->after + 1 : kept_blocks})) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("it leaves '{}' at cut {}, but {} blocks must stay on the source", source, done, kept_blocks)};
}

Status check_source_is_meant(const Cluster& cluster) {
  if (!cluster.has_implicit_cloud_source) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("the input must stay on the source, but the cluster file names no `source`, and its first node '{}' is "
                  "of tier cloud: name the node that may see the input with `source:` (in a file of `version: 2`)",
                  cluster.nodes.front().name)};
}

}  // namespace tideline
