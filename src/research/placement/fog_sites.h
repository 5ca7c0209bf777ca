// Where to install fog nodes so that every device has one within a delay: the problem of EmuFog (Mayer, Graser, Gupta, Saurez and
// Ramachandran, 2017). The nodes of the tier `edge` are the possible sites.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/cluster/cluster.h"
#include "research/placement/network.h"

namespace tideline::placement {

struct FogQuestion {
  Millis delay{0};              // one way, from a device to its fog node
  std::size_t devices_max = 0;  // of one fog node; 0: any number
};

struct FogSites {
  std::vector<std::size_t> sites = {};              // ascending
  std::map<std::size_t, std::size_t> site_of = {};  // each device
  double cost = 0;                                  // of their cores for an hour; their number if no site has a price
};

// Keeps adding the site with the least cost for each device that it newly serves. kInfeasible names a device; kInvalidArgument
// without devices, or if only some sites have a price.
Result<FogSites> greedy_fog_sites(const Cluster& topology, const Network& network, const FogQuestion& question);
// The optimum, by CBC; nothing if that does not finish. Errors as above, and as of solve_with_cbc().
Result<std::optional<FogSites>> optimal_fog_sites(const Cluster& topology, const Network& network, const FogQuestion& question,
                                                  double seconds, const CancelToken& cancel);

// The devices, the fog nodes and the clouds. Each device has a link to its fog node, and each fog node one to its nearest cloud,
// with the sums and the narrowest bandwidth of their route.
Cluster fog_cluster(const Cluster& topology, const Network& network, const FogSites& fog);

}  // namespace tideline::placement
