// What a command or a fleet without a cluster file runs on.
#pragma once

#include "core/platform/host.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// One node, as `tideline node` runs by default. Whoever starts it sets the port.
inline Cluster this_machine() {
  return {.nodes = {{.name = "local",
                     .tier = Tier::kEdge,
                     .host = "127.0.0.1",
                     .port = 7411,
                     .workers = allowed_cores(),
                     .chooses_threads = true}}};
}

}  // namespace tideline
