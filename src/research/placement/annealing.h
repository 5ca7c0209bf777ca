// The heuristic for placements: simulated annealing, with a growing penalty on broken constraints. The same seed gives the same
// result, since it counts moves and not time.
#pragma once

#include <cstdint>

#include "core/base/control.h"
#include "research/placement/problem.h"

namespace tideline::placement {

// The best feasible solution that it meets; if there is none, the one that breaks the constraints least. REQUIRES: every
// operator has a candidate, and `start` uses only candidates.
Solution anneal(const Problem& problem, const Assignment& start, std::uint64_t seed, const Control& control);

}  // namespace tideline::placement
