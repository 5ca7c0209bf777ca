// The dispatcher's terms for the cuts of a route, from the cost model's estimates. Pure.
#pragma once

#include "planning/choose/other_cuts.h"
#include "planning/cost/cost.h"
#include "planning/planner/planner.h"
#include "runtime/dispatch/contract.h"

namespace tideline::adapt {

// REQUIRES: the plan has a last_cut_of().
dispatch::CutTerms cut_terms(const Plan& plan, const Estimate& predicted);

// The other cuts of a plan that keep the request's limits and this rate (0: unknown). There are none unless the objective is
// latency. Each is raw or has the plan's codec, whichever is quicker; with `keeps_codec`, the latter.
dispatch::RouteCuts route_cuts(const Chain& chain, const Plan& plan, const PlanRequest& request, double rate_per_s,
                               bool keeps_codec);

}  // namespace tideline::adapt
