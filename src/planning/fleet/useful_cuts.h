// The cuts that are worth searching (docs/internals/admission.md). A trained model has hundreds, and most differ from a
// neighbour only by a negligible time and a larger tensor. Pure functions.
#pragma once

#include <cstdint>
#include <vector>

#include "planning/fleet/demand.h"

namespace tideline::fleet {

// The numbers of the task's cuts, rising, without those that another one on the same nodes matches within a tolerance: in gateway
// time, bytes, server time, slack, memory and power.
std::vector<std::uint32_t> find_useful_cuts(const Fleet& fleet, const Demands& demands, std::size_t task);

// The same for equal tasks on equal machines that use the same servers. Their cuts then have the same numbers.
std::vector<double> family_signature(const Fleet& fleet, const Demands& demands, std::size_t task);

}  // namespace tideline::fleet
