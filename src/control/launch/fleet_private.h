// The models of a fleet's tasks with `private`.
#pragma once

#include "control/api/caller.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// Checks each such task as `run --private` does, and sets FleetModel::private_parts. `is_emulated`: the nodes will be started
// here.
Status load_private_parts(const TaskCaller& caller, Fleet& fleet, bool is_emulated);

}  // namespace tideline::fleet
