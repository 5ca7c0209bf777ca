// The page of `local fleet --report`: which tasks were in time, predicted beside measured, and how full links and nodes were.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "control/tasks/run_fleet.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::app {

struct FleetRunFacts {
  const fleet::Fleet& fleet;
  const fleet::FleetPlan& plan;
  const fleet::FleetRun& run;
  const std::vector<fleet::TaskFigures>& simulated;  // empty, or one per task
  double time_scale = 1;                             // by which the run was stretched; the page is in the fleet's own time
  bool is_verified = false;                          // answers were held against the unsplit model's
};
// Nothing for an empty `file`; `of` is the fleet's own file.
Status write_fleet_page(const Context& context, const std::string& file, const std::string& of, const FleetRunFacts& facts);

}  // namespace tideline::app
