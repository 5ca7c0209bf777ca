// What private inference takes of a node's --memory. It is reserved before it is allocated.
#pragma once

#include <memory>

#include "core/base/memory_budget.h"
#include "core/base/result.h"

namespace tideline {

// Counts until the result is destroyed; a null `budget` has no limit. kOverloaded names the flag.
Result<std::shared_ptr<void>> reserve_private(const std::shared_ptr<MemoryBudget>& budget, Bytes bytes);

// kOverloaded if `bytes` exceed the whole budget, so that waiting for other requests would not help.
Status check_private_fits(const std::shared_ptr<MemoryBudget>& budget, Bytes bytes);

}  // namespace tideline
