// Lower bounds on a placement's objective (docs/internals/placement.md). REQUIRES of all: every operator has a candidate.
#pragma once

#include "core/base/control.h"
#include "research/placement/problem.h"

namespace tideline::placement {

// No placement has less of this metric, whatever the capacities. Infinite if some stream can have no route.
double least_possible(const Problem& problem, Metric metric);

// A good assignment if capacities and limits did not matter: where a search can start.
Assignment relaxed_assignment(const Problem& problem);

// The Lagrangian bound, with capacities and limits. `feasible` is the objective of any feasible placement; it only steers the
// steps.
double lower_bound(const Problem& problem, double feasible, const Control& control);

}  // namespace tideline::placement
