// Admission of tasks with `work_stealing` (docs/internals/tiles.md). They share their nodes and links with each other, and with
// no other task. Each must meet its deadline and rate while all the others are busy. Pure functions; thread-safe.
#pragma once

#include <optional>
#include <vector>

#include "core/base/result.h"
#include "models/tiles/tile_load.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/site_use.h"

namespace tideline::fleet {

// On those of the task's nodes that are reachable and that `use` leaves to such tasks. kInfeasible with the reason, also if the
// task would make one of them late. REQUIRES: task.stealing, and its source has a profile.
Result<TiledPlacement> find_shared_tiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                         const SiteUse& use);

// Nothing if one of its nodes can no longer be reached. REQUIRES: task.stealing; `tiling` is from find_shared_tiles().
std::optional<TileLoad> tile_load_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                     const PlanTiling& tiling);

// By task: the latency bound of each task that shares tiles, beside all others that do. It changes as they come and go.
std::vector<std::optional<Millis>> shared_tile_bounds(const Fleet& fleet, const FleetProfiles& profiles,
                                                      const Placement& placement);

}  // namespace tideline::fleet
