// The second plan of a camera that a node reads: the one that the node switches to by itself while the first plan fails. Pure.
#pragma once

#include <optional>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/plan/plan.h"

namespace tideline::fleet {

// `plan` without its last node: the node before it runs all blocks. `cluster` has the plan's source as its own. Nothing if the
// plan has one node, if the task is pinned, if the model does not fit the remaining node's memory or misses the task's deadline
// there, or if frames travel as video, which cannot be sent a second time.
std::optional<Plan> fallback_plan(const Plan& plan, const FleetTask& task, const Cluster& cluster, const FleetProfiles& profiles);

}  // namespace tideline::fleet
