// MemoryClaims: the one gate for large allocations, such as a decoded picture or a block of an engine's activations. A claim must
// fit beside the memory that the process really has, and beside the other claims, because the resident size shows an allocation
// only once it is written. Thread-safe.
//
//   TIDELINE_TRY(const MemoryClaim claim, claim_memory(bytes));
#pragma once

#include <functional>
#include <list>
#include <memory>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

// It ends with its last copy.
using MemoryClaim = std::shared_ptr<const void>;

// It must outlive its claims and keepers.
class MemoryClaims {
 public:
  // `host_bytes`: the memory of the machine or container; 0: unknown. A memory ceiling replaces it.
  explicit MemoryClaims(Bytes host_bytes) : host_bytes_(host_bytes) {}
  static MemoryClaims& of_process();

  // Waits briefly for other claims to end. kOverloaded if it does not fit then. The message continues a sentence whose subject
  // needs the memory.
  Result<MemoryClaim> claim(Bytes bytes);
  // Until the result is destroyed, `release` is called when a claim does not fit, to free what is only kept for later. It must
  // not claim.
  [[nodiscard]] std::shared_ptr<void> add_keeper(std::function<void()> release);

 private:
  bool fits(Bytes bytes) TIDELINE_REQUIRES(mutex_);

  const Bytes host_bytes_;
  Mutex mutex_;
  Condition ended_;
  Bytes claimed_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::list<std::function<void()>> keepers_ TIDELINE_GUARDED_BY(mutex_);
};

// A claim of this process for a picture. kInvalidArgument beyond the memory ceiling, or without one beyond half of
// memory_share_bytes().
Result<MemoryClaim> claim_memory(Bytes bytes);

}  // namespace tideline
