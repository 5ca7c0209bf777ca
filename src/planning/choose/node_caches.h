// Caches of answers among a model's blocks, as its configuration names them.
#pragma once

#include <vector>

#include "models/load/load.h"
#include "planning/plan/program.h"

namespace tideline {

// In the order of loaded.gates, as ClusterClient::deploy() takes them. kInvalidArgument where a block is none of the chain's.
Result<std::vector<GatedCache>> gated_caches(const LoadedModel& loaded);

}  // namespace tideline
