// Where a plan puts the shared caches of a model, and what that means for sharing. Pure; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "models/model/chain.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/program.h"

namespace tideline {

// A note for each shared cache that the plan leaves on a device, or puts behind an edge node.
std::vector<std::string> sharing_notes(const std::vector<GatedCache>& caches, const Chain& chain, const Plan& plan,
                                       const Cluster& cluster);

// Whether a deployment that has failed so might work with private caches: a node does not allow or fit the cache.
bool may_refuse_sharing(const Error& error);

// The caches of a plan that stands in for `main`. Those that it moves to the source are private: nobody else would use them
// there, and the source may not allow their name.
std::vector<GatedCache> standby_caches(std::vector<GatedCache> caches, const Chain& chain, const Plan& standby, const Plan& main,
                                       const Cluster& cluster);

}  // namespace tideline
