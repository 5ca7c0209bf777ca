// Describes the parts of a coordinator as a FleetView. Only the coordinator's thread calls these functions.
#pragma once

#include <memory>

#include "control/coordinator/fleet_parts.h"

namespace tideline::fleet {

TaskView make_view(const FleetParts& parts, const ManagedTask& task);
// It also adds the time since the last call to the outage of each task that does not work.
std::shared_ptr<const FleetView> make_view(const FleetParts& parts);
// The tasks, places and site of `last`, with the present counters, sources, sinks and silent nodes.
std::shared_ptr<const FleetView> refresh_view(const FleetParts& parts, const FleetView& last);

}  // namespace tideline::fleet
