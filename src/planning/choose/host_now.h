// Whether this host is slower now than when it was profiled: a busy machine, a processor that has grown hot, another governor.
#pragma once

#include <vector>

#include "models/load/load.h"
#include "planning/choose/plan_inputs.h"
#include "planning/profile/host_factor.h"

namespace tideline {

// For each node whose profile was measured on this host and for this chain: what the unsplit model takes now, by the clock, over
// what the profile says. Runs it for about half a second, three times at least; nothing at all where no profile is of this host.
// REQUIRES: `loaded` has a sample, and the profiles are of its chain.
Result<std::vector<HostFactor>> hosts_now(const LoadedModel& loaded, const Cluster& cluster, const PlanInputs& inputs,
                                          const Control& control);

}  // namespace tideline
