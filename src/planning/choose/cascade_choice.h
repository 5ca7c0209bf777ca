// Places the two stages of a cascade, and compares it with the best plan without one (docs/internals/cascade.md). Pure.
#pragma once

#include "planning/choose/choose.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// For a first stage with that time: the share passed on from which it saves nothing in front of a plan on the same machine.
double passed_max_alone(double time);

// Sets PlanAnswer::cascade if the choice has a first stage that keeps the limits. If it is better than the answer's plan, or
// there is none, its second stage becomes that plan.
void consider_cascade(const PlanChoice& choice, PlanAnswer& answer, const CancelToken& cancel);

}  // namespace tideline
