// The routes that a plan gives a task: those that it has reserved, and the standbys that the dispatcher may use beside them. Pure
// functions.
#pragma once

#include <memory>
#include <optional>

#include "control/coordinator/held_model.h"
#include "control/coordinator/observed/site_facts.h"

namespace tideline::fleet {

// Whether frames can be left out. They cannot if a sender waits for them, or if they are standard input, video or a group's.
bool can_lower_rate(const Fleet& site, const FleetTask& task);
// Whether the plan uses a lossy option that the task's budget does not allow.
bool is_withdrawn(const FleetTask& task, const Plan& plan);

// A plan, with the fleet that it was made for: the part of the site that works, and the tasks at their planned rates.
struct PlannedSite {
  const Fleet& fleet;
  const FleetPlan& plan;
  std::shared_ptr<const Cluster> cluster;  // of `fleet`
  bool has_standbys = true;                // as ExecutionOptions::fails_over
  const HeldModels* models = nullptr;      // null: every task keeps its planned cut
};

// Returns the place of the admitted task at `index`. If the plan is a degraded one, the task keeps its proven routes to servers
// as standbys, also silent ones, so that it uses their capacity as soon as that returns.
// REQUIRES: `task.assigned` has the plan and its rate.
Place place_of(const SiteFacts& facts, const PlannedSite& planned, std::size_t index, const ManagedTask& task, bool is_degraded);

}  // namespace tideline::fleet
