// Which measured speeds of a profile hold for a node (docs/internals/cores.md). Pure functions.
#pragma once

#include "planning/cluster/cluster.h"
#include "planning/profile/profile.h"

namespace tideline {

// Whether the node chooses its threads itself, as far as its description tells.
bool uses_idle_cores(const Node& node);
// The profile with the speeds of the node's workers, or without any if its threads are fixed or its speed is emulated.
// `extrapolates`: to more cores than were measured.
Profile with_speeds_of(const Node& node, Profile profile, bool extrapolates);

}  // namespace tideline
