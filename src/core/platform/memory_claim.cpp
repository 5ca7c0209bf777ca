#include "core/platform/memory_claim.h"

#include <chrono>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/mutex.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

// Claims are brief. Without a wait, a flood of one model's pictures would leave none of them to another's.
constexpr std::chrono::seconds kClaimWaitMax{3};

struct Claims {
  Mutex mutex;
  Condition ended;
  Bytes bytes TIDELINE_GUARDED_BY(mutex) = 0;
} claims;

}  // namespace

Result<MemoryClaim> claim_memory(Bytes bytes) {
  const Bytes ceiling = memory_ceiling();
  const Bytes most = ceiling > 0 ? usable_memory(ceiling) : memory_share_bytes() / 2;
  if (bytes > most)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("needs {}, but the memory limit leaves at most {}", format_bytes(bytes), format_bytes(most))};
  const auto until = std::chrono::steady_clock::now() + kClaimWaitMax;
  {
    MutexLock lock(claims.mutex);
    while (claims.bytes + bytes > most || !fits_memory_ceiling(claims.bytes + bytes))
      if (claims.bytes == 0 || !claims.ended.wait_until(lock, until))
        return Error{ErrorCode::kOverloaded,
                     fmt::format("needs {}, which the memory limit does not leave now", format_bytes(bytes)),
                     ErrorReason::kMemoryLimit};
    claims.bytes += bytes;
  }
  return MemoryClaim(&claims, [bytes](const void*) {
    const MutexLock lock(claims.mutex);
    claims.bytes -= bytes;
    claims.ended.notify_all();
  });
}

}  // namespace tideline
