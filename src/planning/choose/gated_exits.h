// The early exits of a loaded model, as a program needs them.
#pragma once

#include <vector>

#include "models/load/load.h"
#include "planning/plan/program.h"

namespace tideline {

// The exits that a request meets before the end of loaded.chain, as ClusterClient::deploy() takes them: the ending of an answer
// is the position here, from 1 on. Valid as long as `loaded`.
std::vector<GatedExit> gated_exits(const LoadedModel& loaded);

}  // namespace tideline
