// Whether a task could run on a site that has no other task. Pure functions; thread-safe.
#pragma once

#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// The task need not be one of the fleet's. Errors of check_profiles(); kInvalidArgument if it keeps more blocks than its model
// has; kInfeasible, naming the task, if no route has the memory, meets its deadline or carries its rate, unless it could run in
// tiles.
Status check_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);
// The first such error of the fleet's tasks.
Status check_alone(const Fleet& fleet, const FleetProfiles& profiles);

}  // namespace tideline::fleet
