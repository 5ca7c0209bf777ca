// Measures the profiles that the tasks of a fleet lack, as missing_profiles.h does for one model.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "control/api/caller.h"
#include "control/coordinator/profile_refiner.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

enum class Profiling : std::uint8_t {
  kOnNodes,
  kLocal,  // the nodes are daemons of this machine
  // On the nodes, for a fleet that gets the rest while it runs: short profiles will do, and so will none of an offline node.
  kToStart,
  kToEdit,  // the same, but servers that the tasks can do without are asked only in the background
};

struct AddedProfiles {
  std::vector<std::optional<LoadedModel>> models = {};  // by model: those that had to be loaded
  std::vector<PendingProfiles> pending = {};            // with kToStart and kToEdit
};
// Supplies the profiles that tasks need and the fleet file does not name. A full measurement takes about `seconds`.
// An error names the node that cannot be asked, and what to type there.
Result<AddedProfiles> add_missing_profiles(const TaskCaller& caller, Fleet& fleet, Profiling profiling, double seconds);

}  // namespace tideline::fleet
