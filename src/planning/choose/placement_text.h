// Where a plan runs its blocks, in words.
#pragma once

#include <string>

#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// "everything on gateway", "split camera 0-3 | server 4-30", with the relays where the cluster has several routes, and the exit.
std::string placement_text(const Cluster& cluster, const Plan& plan);

}  // namespace tideline
