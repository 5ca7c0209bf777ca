// The standby of a fleet's task: the plan that takes requests while the first plan is overdue or fails. Pure.
#pragma once

#include <optional>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/plan/plan.h"
#include "runtime/dispatch/contract.h"

namespace tideline::fleet {

// A plan that avoids the last link of the first one, and reserves nothing.
struct Standby {
  Plan plan;
  dispatch::RouteTerms terms = {};
};

// `plan` without its last node: the node before it runs all blocks. `cluster` has the plan's source as its own. Nothing if the
// plan has one node, if the task is pinned, or if the model does not fit the remaining node's memory or misses the task's
// deadline there. Nor if the remaining node has a power budget, because such a plan does not pass admission. In front of a
// link with a monthly budget, it may miss the deadline.
//
// Of the models that the task may run (planning/fleet/task_variants.h) it has the most accurate one that also keeps up with the
// task's rate there, or else the fastest one.
std::optional<Standby> gateway_plan(const Plan& plan, const Fleet& site, FleetTask task, const Cluster& cluster,
                                    const FleetProfiles& profiles);

// Whether the node could hold all models of the site at once. Otherwise a standby might evict the segments of admitted tasks.
bool has_spare_memory(const Fleet& site, const FleetProfiles& profiles, std::size_t node);

}  // namespace tideline::fleet
