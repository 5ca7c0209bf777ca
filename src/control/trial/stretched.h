// A fleet in slow motion, for a machine that is too small for it.
#pragma once

#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// Everything takes `factor` times as long: rates and bandwidths are divided by it, deadlines, round trips and slowdowns are
// multiplied. The result has the same plan. REQUIRES: factor >= 1.
Fleet stretched(Fleet fleet, double factor);

}  // namespace tideline::fleet
