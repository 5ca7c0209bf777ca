// Measures the profiles that a command needs and that do not exist yet: on the nodes, or on this machine if the nodes run here.
// Stores them beside the cluster file (control/api/site_profiles.h) and reports progress.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "control/coordinator/profile_refiner.h"
#include "planning/choose/plan_inputs.h"
#include "planning/fleet/fleet.h"

namespace tideline::app {

// For PlanInputArguments::find_profiles; `context` must outlive it. Nodes that cannot be asked are left out, with a note.
FindProfiles profiles_of_nodes(const Context& context, const std::string& cluster_file);
FindProfiles profiles_of_this_machine(const Context& context, const std::string& cluster_file);
// Like profiles_of_nodes(), but short profiles will do. If it returns some, it sets `refine` to a function that has the nodes
// start the full measurement, for the next command to collect. That refers to the model which the finder was given.
FindProfiles short_profiles_of_nodes(const Context& context, const std::string& cluster_file, std::function<void()>& refine);

enum class Profiling : std::uint8_t {
  kOnNodes,
  kLocal,  // the nodes are daemons of this machine
  // On the nodes, for a fleet that gets the rest while it runs: short profiles will do, and so will none of an offline node.
  kToStart,
};

struct AddedProfiles {
  std::vector<std::optional<LoadedModel>> models = {};  // by model: those that had to be loaded
  std::vector<fleet::PendingProfiles> pending = {};     // with kToStart
};
// Supplies the profiles that tasks need and the fleet file does not name. A full measurement takes about `seconds`.
// An error names the node that cannot be asked, and what to type there.
Result<AddedProfiles> add_missing_profiles(const Context& context, fleet::Fleet& fleet, Profiling profiling, double seconds);

}  // namespace tideline::app
