// The cuts that a fleet's task may take besides its planned one (docs/internals/cut-ladder.md). Pure.
#pragma once

#include "models/model/blocks.h"
#include "planning/fleet/plan_fleet.h"
#include "runtime/dispatch/contract.h"

namespace tideline::fleet {

// For one route of the task at `index` of `fleet`, whose model has that chain. They fit the task's part of what the plan leaves
// of the gateway and its uplink. Times are those of `site`, where no node is slow.
dispatch::RouteCuts task_cuts(const Fleet& site, const FleetProfiles& profiles, const Fleet& fleet, const FleetPlan& plan,
                              std::size_t index, const TaskRoute& route, const Chain& chain);

}  // namespace tideline::fleet
