// A coordinator's tasks in tiles: the nodes that it watches for them, and their plans.
#include <algorithm>
#include "control/coordinator/coordinator.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/tile_admission.h"
#include "planning/plan/tiling.h"

namespace tideline::fleet {

Status Coordinator::watch_tile_nodes(const FleetTask& task) {
  const std::vector<Node>& nodes = setup_.fleet.cluster.nodes;
  const std::size_t source = task.sources.front().node;
  const auto direct = [&](const std::string& node) { return TileRoute{source, node_index(setup_.fleet.cluster, node)}; };
  for (const TileRoute& route : task.parties ? std::vector{direct(task.parties->server), direct(task.parties->dealer)}
                                             : tile_routes(setup_.fleet, setup_.profiles, task)) {
    const std::size_t first = route.via == source ? route.node : route.via;
    // watch() has the gateways of a device.
    if (task.parties || nodes[source].tier != Tier::kDevice || nodes[first].tier != Tier::kEdge)
      TIDELINE_CHECK_OK(watch_->add({.source = source, .node = first, .gateway = source}));
    if (first != route.node) TIDELINE_CHECK_OK(watch_->add({.source = source, .node = route.node, .gateway = first}));
  }
  return {};
}

Coordinator::Place Coordinator::tiled_place(const FleetTask& task, const TiledPlacement& tiled,
                                            std::shared_ptr<const Cluster> cluster) const {
  const std::size_t source = task.sources.front().node;
  const Profile& profile = *setup_.profiles.of[task.model][source];
  Cluster from_source = *cluster;
  from_source.source = static_cast<NodeId>(source);
  Place place{.ways = {}, .nodes = {source}, .cluster = std::move(cluster)};
  // No shares: nothing else runs on its nodes.
  const ProgramShape shape{.chain_sha256 = profile.chain_sha256,
                           .block_count = static_cast<std::uint32_t>(profile.blocks.size())};
  place.ways.push_back({.plan = make_tiled_plan(tiled.tiling, from_source, profile.model_sha256, shape), .shares = {}});
  if (has_private_crops(task)) place.ways.back().plan.tiling.reset();
  if (task.codec != "raw") place.ways.back().plan.codecs = {task.codec};
  for (const SiteResource& resource : tiled.resources)
    if (resource.is_link() && std::ranges::count(place.nodes, resource.to) == 0) place.nodes.push_back(resource.to);
  return place;
}

}  // namespace tideline::fleet
