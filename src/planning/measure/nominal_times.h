// What segments and kernels take while costs are frozen (core/base/frozen_costs.h). Pure; thread-safe.
#pragma once

#include <cstdint>

#include "models/engine/engine.h"
#include "models/model/chain.h"

namespace tideline {

// One run of the blocks from `first` to `last`, both included.
Millis nominal_time(const Chain& chain, std::uint32_t first, std::uint32_t last);
Millis nominal_time(const KernelTime& kernel);

}  // namespace tideline
