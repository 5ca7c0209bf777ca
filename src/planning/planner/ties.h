// Ties: plans of which nobody can say which is better, because they differ by less than the hosts do from one request to the
// next.
#pragma once

#include <span>

#include "core/base/result.h"
#include "planning/planner/planner.h"

namespace tideline {

// Sets `is_tie` of each candidate that may be chosen as well as `chosen`: the question's objective differs by no more than the
// measured error, or not in the digits that people see.
//
// A profile's times are off by a share r, all together: whole_spread over whole, or for a predicted one its expected error. With
// d(n) the change of (candidate - chosen) when node n is slower by its r, the error of that difference is sqrt(sum of d(n)^2).
// What both plans do on the same node so counts once, and the cluster file's links, which nobody measured, not at all.
//
// Worked example: everything on a server in 200 ms + 35 ms of links, or on a gateway in 233 ms, both hosts with r = 2 %: the
// difference is 2 ms, its error sqrt(4.00^2 + 4.66^2) = 6.1 ms: a tie.
//
// Errors of estimate().
Status mark_ties(const PlanRequest& request, const PlanResult& chosen, std::span<Candidate> candidates);

}  // namespace tideline
