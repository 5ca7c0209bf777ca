// Admission of tasks in tiles or strips (docs/internals/admission.md). Such a task has its source, its workers and the links
// between them to itself, so it waits only for its own earlier requests and delays no other task. Tasks with
// `work_stealing` are passed on to stealing_admission.h. Pure functions; thread-safe.
//
//   TIDELINE_TRY(fleet.tasks[j].tiled, find_tiles(fleet, profiles, fleet.tasks[j], SiteUse(fleet, placement)));
//   TIDELINE_TRY(const auto plan, plan_as(fleet, profiles, placement, options));
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site_use.h"

namespace tideline::fleet {

// Whether tiles are considered for the task: it demands them, or nothing rules them out.
bool may_tile(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

// What nearly all requests stay below when they run one at a time; infinite if the queue grows without limit.
Millis queueing_bound(Millis service, double rate_hz, bool periodic);

// The route to a node that could compute tiles.
struct TileRoute {
  std::size_t via = 0;  // the source, or the one node between
  std::size_t node = 0;
};
// To the nodes that have a profile of the task's model and are at most two links from its source.
std::vector<TileRoute> tile_routes(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

// How the result reaches the node that the cluster's `result_to` names.
struct TileDelivery {
  std::vector<std::size_t> path = {};    // from the source to that node
  std::vector<SiteResource> links = {};  // along it; none if the result is not sent on
  double bytes = 0;
  bool needs_last_block = false;  // only an undivided block can store or discard a result
};
// kInfeasible if no route leads there.
Result<TileDelivery> tile_delivery(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

// Tiles that meet the task's deadline and rate on what `use` leaves free; only on `workers`, if any are named. Nodes that it does
// not need are left to other tasks. kInfeasible with the reason.
Result<TiledPlacement> find_tiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SiteUse& use,
                                  const std::vector<std::string>& workers = {});
// The same without other tasks.
Result<TiledPlacement> find_tiles_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

// Sets FleetTask::tiled of the tasks without a placement for which there are tiles, by falling priority and then by name.
// A second task that is in the way of its own first task is placed anew, or not at all.
void tile_others(Fleet& fleet, const FleetProfiles& profiles, Placement& placement);

// Enters the tasks in tiles and their resources into a plan of the cuts, and completes the reasons of refused tasks.
// `has_cut`: by task, whether a cut was considered.
void report_tiles(const Fleet& fleet, const FleetProfiles& profiles, const std::vector<bool>& has_cut, FleetPlan& plan);

}  // namespace tideline::fleet
