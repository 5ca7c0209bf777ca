// The plan that holds while servers receive their segments. Tasks that wait for them run on their gateways, and share those with
// the tasks that are planned there. Pure functions; thread-safe.
//
//   if (const auto interim = interim_plan(site, profiles, tasks, options)) deploy(interim->fleet, interim->plan);
#pragma once

#include <optional>
#include <vector>

#include "planning/fleet/replan.h"

namespace tideline::fleet {

struct InterimTask {
  std::optional<TaskPlacement> routes = {};  // of the final plan; nothing: it runs in tiles
  bool is_local = false;                     // it has to do without the servers of those
  bool is_new = false;                       // running tasks do not yield to it
  bool may_lower_rate = false;
};

// Whether the gateways of these routes meet the task's deadline by themselves.
bool can_run_locally(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& routes);

// `tasks` has one entry for each task of `site`, which has the rates of the final plan. On a gateway that is too small, each task
// first gets 1/64 of a core; a local task for which even that does not fit is not admitted. The rest is divided by falling
// priority, and max-min fairly in processor time within one. Nothing: the other tasks do not fit.
std::optional<Replanned> interim_plan(Fleet site, const FleetProfiles& profiles, const std::vector<InterimTask>& tasks,
                                      FleetPlanOptions options);

}  // namespace tideline::fleet
