// The standby of a fleet's task: the plan that takes requests while the first plan is overdue or fails. Pure.
#pragma once

#include <optional>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "runtime/deploy/model_route.h"

namespace tideline::fleet {

// `plan` without its last node: the node before it runs all blocks. `cluster` has the plan's source as its own. Nothing if the
// plan has one node, if the task is pinned, if the model does not fit the remaining node's memory or misses the task's deadline
// there, or if frames travel as video, which cannot be sent a second time.
// Nor if the remaining node has a power budget, because a fall-back plan does not pass admission.
//
// Of the models that the task may run (planning/fleet/task_variants.h) it has the most accurate one that also keeps up with the
// task's rate there, or else the fastest one.
std::optional<Standby> fallback_plan(const Plan& plan, const Fleet& site, FleetTask task, const Cluster& cluster,
                                     const FleetProfiles& profiles);

// Whether the node could hold all models of the site at once. Otherwise a standby might evict the segments of admitted tasks.
bool has_spare_memory(const Fleet& site, const FleetProfiles& profiles, std::size_t node);

}  // namespace tideline::fleet
