// Everything that a coordinator runs a fleet from, as `fleet up` and `local fleet` load it.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "control/coordinator/fleet_groups.h"
#include "found_config.h"
#include "planning/fleet/profiles.h"

namespace tideline::app {

struct LoadedFleet {
  fleet::Fleet fleet;
  fleet::FleetGroups groups;
  FoundConfig found;  // keeps the generated model.yaml files that `fleet` names
  fleet::FleetProfiles profiles;
  std::vector<LoadedModel> models;
};

// `is_local` and `profile_seconds`: as add_missing_profiles() has them.
Result<LoadedFleet> load_fleet_to_run(const Context& context, fleet::Fleet fleet, bool is_local, double profile_seconds);

}  // namespace tideline::app
