// The last step of a plan: tasks trade spare time for fewer bytes on metered links (docs/internals/admission.md). Pure functions.
#pragma once

#include <string_view>
#include <utility>

#include "planning/fleet/demand.h"

namespace tideline::fleet {

// Bytes a second towards the servers: on metered links, and on all.
std::pair<double, double> uplink_traffic(const Fleet& fleet, const Demands& demands, const Cut& cut);

// Moves each running task to the way with the fewest metered bytes that leaves room, if that has fewer than its present one.
// All tasks still pass. The published policies keep their decisions. Returns whether a task has moved.
// REQUIRES: one entry per task, and check_profiles().
bool move_to_fewer_bytes(const Fleet& fleet, const FleetProfiles& profiles, std::string_view policy, Placement& placement);

}  // namespace tideline::fleet
