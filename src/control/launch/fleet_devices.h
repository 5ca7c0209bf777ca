// The devices of a fleet's groups (docs/formats/fleet.md, `devices`): their model is taken apart, and their part of the time is
// measured on them.
//
//   TIDELINE_TRY(const FleetGroups groups, take_groups(caller, fleet, false, 20));   // before profiles are looked for
#pragma once

#include "control/api/caller.h"
#include "control/coordinator/fleet_groups.h"

namespace tideline::fleet {

// Sets what each group's devices take. kInfeasible names a device that cannot keep up with its tasks, and a task whose devices
// take all of its time. `is_local` and `seconds`: as add_missing_profiles() has them.
Result<FleetGroups> take_groups(const TaskCaller& caller, Fleet& fleet, bool is_local, double seconds);

}  // namespace tideline::fleet
