// A coordinator's tasks in tiles: they are placed after the cuts, and again whenever the site changes.
#include <algorithm>

#include "control/coordinator/coordinator.h"
#include "planning/fleet/tile_admission.h"
#include "planning/plan/tiling.h"

namespace tideline::fleet {

Status Coordinator::watch_tile_nodes(const FleetTask& task) {
  const std::vector<Node>& nodes = setup_.fleet.cluster.nodes;
  const std::size_t source = task.sources.front().node;
  for (const TileRoute& route : tile_routes(setup_.fleet, setup_.profiles, task)) {
    const std::size_t first = route.via == source ? route.node : route.via;
    // watch() has the gateways of a device.
    if (nodes[source].tier != Tier::kDevice || nodes[first].tier != Tier::kEdge)
      TIDELINE_CHECK_OK(watch_->add({.source = source, .node = first, .gateway = source}));
    if (first != route.node) TIDELINE_CHECK_OK(watch_->add({.source = source, .node = route.node, .gateway = first}));
  }
  return {};
}

std::string Coordinator::silent_tile_node(const FleetTask& task) const {
  if (seen_.broken.empty() || !may_tile(setup_.fleet, setup_.profiles, task)) return "";
  for (const WatchedWay& way : seen_.broken)
    if (way.source == task.sources.front().node) return setup_.fleet.cluster.nodes[way.node].name;
  return "";
}

void Coordinator::restore_tiles(Reachable& now, const Placement& placement) {
  std::optional<SiteUse> use;
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    const std::vector<std::string>& workers = tasks_[now.tasks[e]]->tile_nodes;
    FleetTask& task = now.fleet.tasks[e];
    if (placement[e] || workers.empty() || !may_tile(now.fleet, setup_.profiles, task)) continue;
    if (!use) use.emplace(now.fleet, setup_.profiles, placement);
    auto tiled = find_tiles(now.fleet, setup_.profiles, task, *use, workers);
    if (!tiled) continue;
    use->add(task, tiled->resources);
    task.tiled = std::move(*tiled);
  }
}

// Tiles may have taken a node that was idle only because another task was down.
void Coordinator::release_tiles_for_returning(Reachable& now) const {
  for (FleetTask& tiled : now.fleet.tasks) {
    const auto is_reclaimed_by = [&](std::size_t t) {
      const Task& other = *tasks_[t];
      if (other.state != TaskState::kDown || other.place || !other.blocks || other.task.priority < tiled.priority) return false;
      return std::any_of(tiled.tiled->resources.begin(), tiled.tiled->resources.end(), [&](const SiteResource& resource) {
        return std::find(other.nodes.begin(), other.nodes.end(), resource.to) != other.nodes.end();
      });
    };
    if (tiled.tiled && std::any_of(now.tasks.begin(), now.tasks.end(), is_reclaimed_by)) tiled.tiled.reset();
  }
}

void Coordinator::place_tiles(Reachable& now, Placement& placement) {
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    FleetTask& task = now.fleet.tasks[e];
    if (!task.tiled) continue;
    // Its own nodes are free for it, and those of other tiles are not.
    task.tiled.reset();
    if (!task.forced_tiling)
      if (const auto cut = readmit(now.fleet, setup_.profiles, placement, e, {.may_tile = false}, quick_search());
          cut && cut->admitted) {
        placement = cut->placement;
        continue;
      }
    if (auto tiled = find_tiles(now.fleet, setup_.profiles, task, SiteUse(now.fleet, setup_.profiles, placement)))
      task.tiled = std::move(*tiled);
  }
  tile_others(now.fleet, setup_.profiles, placement);
}

Coordinator::Place Coordinator::tiled_place(const FleetTask& task, const TiledPlacement& tiled,
                                            std::shared_ptr<const Cluster> cluster) const {
  const std::size_t source = task.sources.front().node;
  const Profile& profile = *setup_.profiles.of[task.model][source];
  Cluster from_source = *cluster;
  from_source.source = static_cast<NodeId>(source);
  Place place{
      .ways = {}, .nodes = {source}, .blocks = static_cast<std::uint32_t>(profile.blocks.size()), .cluster = std::move(cluster)};
  // No shares: nothing else runs on its nodes.
  const ProgramShape shape{.chain_sha256 = profile.chain_sha256, .block_count = place.blocks};
  place.ways.push_back({.plan = make_tiled_plan(tiled.tiling, from_source, profile.model_sha256, shape), .shares = {}});
  for (const SiteResource& resource : tiled.resources)
    if (resource.is_link()) place.nodes.push_back(resource.to);
  return place;
}

}  // namespace tideline::fleet
