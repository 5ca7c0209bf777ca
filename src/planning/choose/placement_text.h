// Where a plan runs its blocks, in words.
#pragma once

#include <string>

#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// " via gateway" for the nodes on the way that only pass on, where the cluster leaves a choice.
std::string by_way_of(const Cluster& cluster, const Plan& plan);
// " in int8c"; empty if all hops are raw.
std::string codecs_text(const Plan& plan);
// "everything on gateway", "split camera 0-3 | server 4-30", with the relays where the cluster has several routes, and the exit.
std::string placement_text(const Cluster& cluster, const Plan& plan);
// The same with its codecs: "split camera 0-1 | server 2-30 in h264:23".
std::string route_text(const Cluster& cluster, const Plan& plan);

}  // namespace tideline
