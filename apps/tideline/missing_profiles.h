// Measures the profiles that a command needs and that do not exist yet: on the nodes, or on this machine if the nodes run here.
// Stores them beside the cluster file (control/api/site_profiles.h) and reports progress.
#pragma once

#include <string>

#include "command.h"
#include "planning/choose/plan_inputs.h"
#include "planning/fleet/fleet.h"

namespace tideline::app {

// For PlanInputArguments::find_profiles; `context` must outlive it. Nodes that cannot be asked are left out, with a note.
FindProfiles profiles_of_nodes(const Context& context, const std::string& cluster_file);
FindProfiles profiles_of_this_machine(const Context& context, const std::string& cluster_file);

// Gives the fleet's models a profile for each node that a task needs and nobody named. `is_local`: the nodes are daemons of this
// machine; each measures a model for about `seconds`. An error names the node that cannot be asked, and what to type there.
Status add_missing_profiles(const Context& context, fleet::Fleet& fleet, bool is_local, double seconds);

}  // namespace tideline::app
