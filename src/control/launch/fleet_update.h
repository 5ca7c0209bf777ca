// The trial of a fleet's new model versions, before a start, a reload or the edit of a site commits them
// (docs/guides/models.md). Stateless.
#pragma once

#include <functional>
#include <span>
#include <string>

#include "control/api/caller.h"
#include "control/coordinator/coordinator_setup.h"
#include "planning/fleet/fleet_loader.h"

namespace tideline::fleet {

struct UpdateTrial {
  std::string folder = {};             // with a KeptVersion for each model, by its name; empty: nothing is kept or tried
  const FleetView* running = nullptr;  // null: no coordinator runs
};

inline std::string kept_models_folder(const std::string& state_file) { return state_file + ".models"; }

// Refuses a version whose labels have stayed behind, or that a node which runs its task does not store.
Status check_new_versions(const TaskCaller& caller, const UpdateTrial& trial, const Fleet& fleet, const FleetProfiles& profiles,
                          std::span<const LoadedModel> models);

struct TriedSetup {
  CoordinatorSetup setup;
  std::function<void()> keep_versions;  // Call it when the coordinator has taken `setup`.
};
using LoadSetup = std::function<Result<CoordinatorSetup>(const ModelChoice& choose)>;

// The same, and it refuses a version with which a task no longer fits. At a start, each model that fails gets its kept version
// instead.
Result<TriedSetup> load_and_try(const TaskCaller& caller, const UpdateTrial& trial, const LoadSetup& load);

}  // namespace tideline::fleet
