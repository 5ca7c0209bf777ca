#include "runtime/executors/tiling_executor.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"
#include "planning/plan/tiling.h"
#include "runtime/executors/neuron_executor.h"
#include "runtime/executors/strip_executor.h"
#include "runtime/executors/tile_executor.h"

namespace tideline {
namespace {

Result<std::vector<std::string>> tiling_nodes(const PlanTiling& tiling, const Cluster& cluster) {
  std::vector<std::string> names = tiling.nodes;
  if (names.empty())
    for (const Node& node : cluster.nodes) names.push_back(node.name);
  for (const std::string& name : names) {
    if (node_index(cluster, name) == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("the cluster has no node '{}'", printable(name))};
    if (std::count(names.begin(), names.end(), name) > 1)
      return Error{ErrorCode::kInvalidArgument, fmt::format("node '{}' is named twice", name)};
  }
  return names;
}

Status check_sharing(const TileSharing& sharing, const PlanTiling& tiling, const Cluster& cluster) {
  if (tiling.kind != PlanTiling::Kind::kTiles && (sharing.pool || !sharing.gateway.empty()))
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} need all their nodes at once and cannot be stolen: use a grid of tiles", kind_name(tiling))};
  if ((sharing.through_gateway || !sharing.gateway.empty()) && node_index(cluster, sharing.gateway) == cluster.nodes.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the cluster has no node '{}' to be the gateway", printable(sharing.gateway))};
  return {};
}

}  // namespace

StealCounts steal_counts(const TilingDetails& details, const std::string& source) {
  StealCounts counts{.repeated = details.taken_over};
  for (const TilingDetails::NodeWork& work : details.nodes) (work.node == source ? counts.own : counts.stolen) += work.tiles;
  return counts;
}

Result<std::shared_ptr<Executor>> open_tiling_executor(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                       const Plan& plan, const TilingOptions& options, const Control& control,
                                                       DeployReport& deployed) {
  TIDELINE_CHECK_OK(check_tiled_plan(plan, cluster, shape_of(loaded.chain)));
  TIDELINE_CHECK_OK(check_sharing(options.sharing, *plan.tiling, cluster));
  TIDELINE_TRY(std::vector<std::string> nodes, tiling_nodes(*plan.tiling, cluster));
  const DividedExecutor::Site site{.loaded = loaded,
                                   .cluster = cluster,
                                   .transport = transport,
                                   .nodes = std::move(nodes),
                                   .options = options,
                                   .neurons = plan.tiling->neurons,
                                   .codec = tile_codec(plan),
                                   .result_to = plan.result_to};
  if (plan.tiling->kind == PlanTiling::Kind::kNeurons) return NeuronExecutor::open(site, control, deployed);
  if (plan.tiling->kind == PlanTiling::Kind::kStrips) return StripExecutor::open(site, *plan.tiling, control, deployed);
  return TileExecutor::open(site, *plan.tiling, control, deployed);
}

}  // namespace tideline
