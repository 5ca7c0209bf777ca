// Whether the nodes of a route can take a further cut.
#pragma once

#include "core/base/cancel.h"
#include "models/model/blocks.h"
#include "net/client/client.h"
#include "runtime/events/hosted_dispatch.h"

namespace tideline {

// Of the two nodes beside the plan's last cut.
std::vector<CutMemory> memory_of_cut(const Chain& chain, const Plan& plan);

// Asks those nodes. kOverloaded if one's segment could evict another from memory. `client` is one of `cluster`.
Status check_room_for_cut(ClusterClient& client, const Cluster& cluster, const std::vector<CutMemory>& memory,
                          const CancelToken& cancel);

}  // namespace tideline
