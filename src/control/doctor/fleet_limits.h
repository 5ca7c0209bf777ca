// The limits of processes that a fleet exceeds, or may exceed, by its size alone. For `fleet plan` and `doctor`. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "control/doctor/doctor.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::doctor {

// Without a `plan`, every task counts at each server that it could use. `open_files`: the coordinator's limit. Nodes do not
// report their limit of connections, so a need above the lowest default is a note.
std::vector<Finding> check_limits(const fleet::Fleet& fleet, const fleet::FleetPlan* plan, std::uint64_t open_files);

}  // namespace tideline::doctor
