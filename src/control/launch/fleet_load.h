// Everything that a fleet is planned or run from.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "control/api/caller.h"
#include "control/api/found_config.h"
#include "control/coordinator/coordinator.h"
#include "control/coordinator/fleet_groups.h"
#include "control/launch/fleet_profiles.h"
#include "core/base/limits.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// When capacity is lost, priorities decide.
inline constexpr ReadmitLimits kRecoveryLimits{.moves = 4, .evictions = limits::kFleetMovesMax};

struct LoadedFleet {
  Fleet fleet;
  FleetGroups groups;
  std::vector<FoundConfig> found;  // keep the generated model.yaml files that `fleet` names
  FleetProfiles profiles;
  std::vector<LoadedModel> models;
  std::vector<PendingProfiles> pending;
};

// Gives the model a config if it has none and its frames are images. REQUIRES: its file is not on the hub.
Result<FoundConfig> infer_config(const TaskCaller& caller, Fleet& fleet, std::size_t number);

// `profiling` and `profile_seconds`: as add_missing_profiles() has them.
Result<LoadedFleet> load_fleet_to_run(const TaskCaller& caller, Fleet fleet, Profiling profiling, double profile_seconds);
// The same for a coordinator: its fleet, models, profiles and plan options. The weights are moved to a nameless file in
// `weights_folder`.
Result<CoordinatorSetup> load_coordinator_setup(const TaskCaller& caller, Fleet fleet, const FleetPlanOptions& plan,
                                                double profile_seconds, const std::string& weights_folder,
                                                Profiling profiling = Profiling::kToStart);
// With full profiles, and with what `fleet up` has measured of the cameras, which is set in the fleet's tasks.
Result<FleetProfiles> load_fleet_to_plan(const TaskCaller& caller, Fleet& fleet, double profile_seconds);

}  // namespace tideline::fleet
