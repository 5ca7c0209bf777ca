// The nodes that respond, but that one task is planned without: they have refused its plan, or lack the profile of its model.
#pragma once

#include <string>
#include <vector>

#include "control/coordinator/observed/fleet_costs.h"

namespace tideline::fleet {

// Adds the nodes to `task.avoided` that it would need on `site` and that have no profile, as far as it can do without them.
void avoid_unprofiled_nodes(const Fleet& site, const FleetProfiles& profiles, FleetTask& task);
// Sets `task.task.avoided` to the nodes that are unavailable to it now.
void update_avoided_nodes(const Fleet& site, const FleetProfiles& profiles, ManagedTask& task);
// "node 'server' is unavailable to it", unless that node has only refused a reservation.
std::string avoided_node_text(const Fleet& site, const ManagedTask& task, std::size_t node);
// A line with the cause for each of them, and for each node whose profile the task has to wait for.
std::vector<std::string> unavailable_notes(const Fleet& site, const FleetCosts& costs, const ManagedTask& task);

}  // namespace tideline::fleet
