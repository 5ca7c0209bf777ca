// What a run of a planned fleet should show, by simulation: the same sources at the same phases and rates, the times of the
// profiles on the nodes and the bytes of the plan on the links, engines and links as research/sim/site_queues.h has them.
//
// What this run's engines and programs take is not exactly what profiles say of others: engines differ by a tenth from day to
// day, and system calls, wake-ups and copies (a few tenths of a millisecond for each hop) are in no profile. So what requests
// took that waited for no other (lone_requests.h) is put in their place; programs keep neither engines nor links busy. Left out:
// shares, which change nothing as long as every task keeps to its rate: within its share a request goes by its deadline. Tasks
// that are let run faster (`overdrive`) are therefore simulated as if nodes kept no shares. Tasks with `work_stealing` are
// simulated from their profiles (models/tiles/tile_load.h) and drop no frames; other tasks in tiles are left out. Pure function;
// thread-safe.
#pragma once

#include <vector>

#include "control/trial/lone_requests.h"
#include "control/trial/trial.h"
#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

// One per task of the fleet; of tasks that were refused: nothing. `settings`: as the run had them. `alone`: of each source of the
// admitted tasks, or empty: as the cost model says. Errors of estimate() and sim::simulate_site().
Result<std::vector<TaskFigures>> simulate_run(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan,
                                              const TrialSettings& settings, const std::vector<LoneRequest>& alone,
                                              const CancelToken& cancel);

}  // namespace tideline::fleet
