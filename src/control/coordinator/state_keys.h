// Hashes that tie a coordinator's stored state to what it was made from, so that it never overrides an edited file. Stateless.
#pragma once

#include <string>
#include <vector>

#include "models/load/load.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

// Of a model's weights, steps and blocks. Stored latencies count only for the same model.
std::string model_key(const LoadedModel& model);

// Of everything that a plan depends on: the fleet file, the cluster, the models, their profiles and the planner's options. Stored
// cuts count only for the same key.
std::string plan_inputs_key(const std::string& file_sha256, const Cluster& cluster, const std::vector<std::string>& model_keys,
                            const FleetProfiles& profiles, const FleetPlanOptions& options);

// The name by which nodes know the coordinator of a new state file. It is the same for one path on one machine, so a coordinator
// whose state never reached the disk takes over its streams. Random on a machine without /etc/machine-id.
std::string new_owner(const std::string& state_file);

}  // namespace tideline::fleet
