#include "core/platform/memory_claim.h"

#include <atomic>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

std::atomic<Bytes> claimed_bytes{0};

}  // namespace

Result<MemoryClaim> claim_memory(Bytes bytes) {
  const Bytes ceiling = memory_ceiling();
  const Bytes most = ceiling > 0 ? usable_memory(ceiling) : memory_share_bytes() / 2;
  if (bytes > most)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("needs {}, but the memory limit leaves at most {}", format_bytes(bytes), format_bytes(most))};
  const Bytes all = claimed_bytes += bytes;
  MemoryClaim claim(&claimed_bytes, [bytes](const void*) { claimed_bytes -= bytes; });
  if (all <= most && fits_memory_ceiling(all)) return claim;
  return Error{ErrorCode::kOverloaded, fmt::format("needs {}, which the memory limit does not leave now", format_bytes(bytes)),
               ErrorReason::kMemoryLimit};
}

}  // namespace tideline
