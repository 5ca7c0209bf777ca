// Everything that a fleet is planned or run from.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "control/api/found_config.h"
#include "control/coordinator/coordinator.h"
#include "control/coordinator/fleet_groups.h"
#include "core/base/limits.h"
#include "fleet_print.h"
#include "fleet_profiles.h"
#include "planning/fleet/profiles.h"

namespace tideline::app {

// When capacity is lost, priorities decide.
inline constexpr fleet::ReadmitLimits kRecoveryLimits{.moves = 4, .evictions = limits::kFleetMovesMax};

struct LoadedFleet {
  fleet::Fleet fleet;
  fleet::FleetGroups groups;
  std::vector<FoundConfig> found;  // keep the generated model.yaml files that `fleet` names
  fleet::FleetProfiles profiles;
  std::vector<LoadedModel> models;
  std::vector<fleet::PendingProfiles> pending;
};

// `profiling` and `profile_seconds`: as add_missing_profiles() has them.
Result<LoadedFleet> load_fleet_to_run(const Context& context, fleet::Fleet fleet, Profiling profiling, double profile_seconds);
// The same for a coordinator: its fleet, models, profiles and plan options. The weights are moved to a nameless file in
// `weights_folder`. `stop` ends searches for a plan.
Result<fleet::CoordinatorSetup> load_coordinator_setup(const Context& context, fleet::Fleet fleet, const FleetPlanArguments& plan,
                                                       const std::string& weights_folder, const CancelToken& stop);
// With full profiles, and with what `fleet up` has measured of the cameras, which is set in the fleet's tasks.
Result<fleet::FleetProfiles> load_fleet_to_plan(const Context& context, fleet::Fleet& fleet, double profile_seconds);

}  // namespace tideline::app
