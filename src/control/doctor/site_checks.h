// The checks of a fleet beyond its cluster: models, sources, sinks, and nodes that no task can use. They publish no event and run
// none of the fleet's commands. Stateless.
#pragma once

#include <cstddef>
#include <string>

#include "control/doctor/doctor.h"
#include "planning/fleet/fleet.h"

namespace tideline::doctor {

struct SiteSummary {
  std::size_t models = 0;
  std::size_t sources = 0;
  std::size_t sinks = 0;
  bool is_running = false;
};

// Adds its findings to `report`. If a coordinator runs `file`, its status stands in for opening the cameras, which may take only
// one reader. Fails only with kCancelled.
Result<SiteSummary> examine_site(const std::string& file, const fleet::Fleet& fleet, Report& report, const Control& control);

}  // namespace tideline::doctor
