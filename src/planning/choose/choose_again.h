// Plans a model again with other lossy options, from the profiles in memory. It reads no file and contacts no node.
#pragma once

#include "planning/choose/choose.h"

namespace tideline {

// As choose_plan(). REQUIRES: PlanChoice::lossy; `previous` is of the same choice apart from that, and has profiled every variant
// of `loaded`.
Result<PlanAnswer> choose_again(const PlanChoice& choice, const PlanAnswer& previous, LoadedModel& loaded, const Cluster& cluster,
                                const CancelToken& cancel);

}  // namespace tideline
