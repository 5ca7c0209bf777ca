// Plans in the words that people read: by layer names, which every command takes. JSON and CSV have placement_text.h. Pure.
//
// A plan is a *split* if several nodes run layers of the network. Moving only preprocessing or postprocessing is none.
#pragma once

#include <cstdint>
#include <string>

#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"
#include "planning/profile/profile.h"

namespace tideline {

// The blocks that the plan numbers, as a profile with names, weights and relative work only. Empty if the model lacks them.
Profile outline_of(const LoadedModel& loaded, const Plan& plan);

// In these, `blocks` is the profile or the outline of the plan's own exit and variant.

// The node that runs the whole network; empty for a split.
std::string network_node(const Profile& blocks, const Plan& plan);
// "everything on server", "split after Conv_44 from gateway to server in int8c", "network on server, nms on gateway".
std::string plan_label(const Cluster& cluster, const Profile& blocks, const Plan& plan);
// "decode .. Conv_44".
std::string layer_range(const Profile& blocks, std::uint32_t first, std::uint32_t last);

}  // namespace tideline
