// Estimates a fitted bottleneck's times on servers behind a narrow uplink, which it would otherwise cross twice: to be profiled,
// and as a segment.
#pragma once

#include <vector>

#include "control/api/site_profiles.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// `found`: the site_profiles() of `nodes` for that model. Where possible, replaces a deferred one by another node's, scaled by
// the two nodes' times for the original model. Does nothing for other models: the gain of int8 depends on the processor.
void scale_deferred_profiles(const Fleet& fleet, std::size_t model, const LoadedModel& loaded,
                             const std::vector<std::size_t>& nodes, std::vector<SiteProfile>& found);

}  // namespace tideline::fleet
