// Divides the frames of one source among routes by their capacity. Pure.
#pragma once

#include <functional>
#include <vector>

#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// Of the busiest engine or link; infinite for a placement that is impossible.
using PeakLoad = std::function<double(const TaskPlacement&)>;

// Placements of two, three and more of `routes`, each with a clearly lower peak than the one before.
// The best pair is found exactly, and further routes greedily.
std::vector<TaskPlacement> route_mixes(const std::vector<TaskRoute>& routes, const PeakLoad& peak_of);

}  // namespace tideline::fleet
