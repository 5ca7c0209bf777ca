// Loads what the tasks with `max_loss` need.
#pragma once

#include <memory>
#include <vector>

#include "control/api/budget_keeper.h"
#include "control/launch/fleet_load.h"

namespace tideline::fleet {

// Gives each such task the options that are stored beside the site's profiles. REQUIRES: models have their files and configs, and
// only the profiles that the fleet file names.
Status load_lossy_options(Fleet& fleet);
// Then gives detectors the video that needs no fit, and notes which other tasks have to wait for one.
void add_steered_video(const TaskCaller& caller, const FleetProfiles& profiles, Fleet& fleet);

// One for each model, camera and budget. `as_written`: the fleet that `loaded` was made from. Errors of check_budget_applies().
Result<std::vector<KeptBudget>> budgets_of(const Fleet& as_written, const std::shared_ptr<const LoadedFleet>& loaded,
                                           const TaskCaller& caller);

}  // namespace tideline::fleet
