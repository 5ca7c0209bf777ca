// Which gate a result comes from (docs/guides/less-work.md). Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "models/load/load.h"
#include "net/client/report.h"
#include "planning/plan/program.h"

namespace tideline {

// Completes answer.origin from what the nodes have reported. `exits`: those of the plan, by ending - 1. `at_source`: the position
// in loaded.gates of the gate that returned the result before it reached a node.
void name_origin(const LoadedModel& loaded, const std::vector<GatedExit>& exits, std::optional<std::size_t> at_source,
                 RunAnswer& answer);

}  // namespace tideline
