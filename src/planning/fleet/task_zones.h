// Checks that the zones of tasks and the `visits` and `zones` of their sinks can take effect. Pure.
#pragma once

#include <span>

#include "core/base/result.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// A task's own sinks must fit that task. The fleet's sinks serve tasks of all kinds, so each must fit one of the fleet's tasks
// that use it. `tasks`: the fleet's, or submitted ones. REQUIRES: FleetModel::untrackable is set.
Status check_task_zones(const Fleet& fleet, std::span<const FleetTask> tasks);
Status check_fleet_zones(const Fleet& fleet);
// The tasks that the fleet's sinks name exist.
Status check_sink_scopes(const Fleet& fleet);

}  // namespace tideline::fleet
