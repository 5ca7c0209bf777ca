// MemoryClaim: room for a large, brief allocation, such as a decoded picture. Claims count together, because the resident size
// shows an allocation only once it is written. They must fit below the memory ceiling, or without one into half of
// memory_share_bytes(). Thread-safe.
//
//   TIDELINE_TRY(const MemoryClaim claim, claim_memory(bytes));
#pragma once

#include <memory>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

// It ends with its last copy.
using MemoryClaim = std::shared_ptr<const void>;

// kInvalidArgument if so much could never fit, and kOverloaded if it does not fit now. The message continues a sentence whose
// subject needs the memory.
Result<MemoryClaim> claim_memory(Bytes bytes);

}  // namespace tideline
