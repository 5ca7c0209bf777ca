// A task's placement in the state file, which names nodes. Pure functions.
#pragma once

#include <optional>

#include "control/coordinator/store.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// Sets `blocks` for a placement on the default paths, and otherwise `routes`.
void store_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& placement,
                     StoredTask& stored);
// Nothing if none is stored, or it is not valid for this fleet.
std::optional<TaskPlacement> stored_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                              const StoredTask& stored);

}  // namespace tideline::fleet
