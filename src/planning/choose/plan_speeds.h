// Gives the profiles of a plan the times that its question is about: those of a lone request, or of a full node
// (docs/internals/cores.md).
#pragma once

#include "planning/choose/choose.h"

namespace tideline {

// Notes where it extrapolates. Profile::whole stays the time on one core, with which other measurements are compared.
void use_core_speeds(const PlanChoice& choice, const Cluster& cluster, PlanInputs& inputs);

}  // namespace tideline
