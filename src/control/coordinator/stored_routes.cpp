#include "control/coordinator/stored_routes.h"

namespace tideline::fleet {

void store_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& placement,
                     StoredTask& stored) {
  // Its routes depend on its lossy options, so it is re-planned.
  if (task.max_loss) return;
  if (default_placement(fleet, profiles, task, placement.front().blocks) == placement) {
    stored.blocks = placement.front().blocks;
    return;
  }
  for (const TaskRoute& route : placement)
    stored.routes.push_back({.source = route.source,
                             .gateway = fleet.cluster.nodes[route.gateway].name,
                             .server = fleet.cluster.nodes[route.server].name,
                             .blocks = route.blocks});
}

std::optional<TaskPlacement> stored_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                              const StoredTask& stored) {
  TaskPlacement placement;
  for (const StoredRoute& route : stored.routes)
    placement.push_back({.source = route.source,
                         .gateway = node_index(fleet.cluster, route.gateway),
                         .server = node_index(fleet.cluster, route.server),
                         .blocks = route.blocks});
  if (stored.blocks) placement = default_placement(fleet, profiles, task, *stored.blocks).value_or(TaskPlacement());
  if (!is_valid(fleet, profiles, task, placement)) return std::nullopt;
  return placement;
}

}  // namespace tideline::fleet
