#include "core/platform/memory_claim.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "core/platform/memory_ceiling.h"
#include "core/platform/resident.h"

namespace tideline {
namespace {

// Claims are brief. Without a wait, a flood of one model's pictures would leave none of them to another's.
constexpr std::chrono::seconds kClaimWaitMax{3};
// A claim must leave so many times its size free, up to a quarter of the host's memory. So large requests leave room for small
// ones, for bodies, and for loading a model.
constexpr Bytes kSpareClaims = 8;

}  // namespace

MemoryClaims& MemoryClaims::of_process() {
  // Never destroyed: an engine may end after the static objects.
  static auto* const claims = new MemoryClaims(host_memory_bytes());
  return *claims;
}

bool MemoryClaims::fits(Bytes bytes) {
  if (memory_ceiling() > 0) return fits_memory_ceiling(claimed_ + bytes);
  // Other programs need the host's memory too.
  if (claimed_ > 0 && claimed_ + bytes > memory_share_bytes() / 2) return false;
  const Bytes needed = claimed_ + bytes + std::min(kSpareClaims * bytes, host_bytes_ / 4);
  if (host_bytes_ == 0 || resident_of().anonymous() + needed <= host_bytes_) return true;
  for (const auto& release : keepers_) release();
  trim_heap();
  return resident_of().anonymous() + needed <= host_bytes_;
}

Result<MemoryClaim> MemoryClaims::claim(Bytes bytes) {
  const auto until = std::chrono::steady_clock::now() + kClaimWaitMax;
  {
    MutexLock lock(mutex_);
    while (!fits(bytes))
      if (claimed_ == 0 || !ended_.wait_until(lock, until))
        return Error{ErrorCode::kOverloaded,
                     fmt::format("needs {}, which the memory limit does not leave now", format_bytes(bytes)),
                     ErrorReason::kMemoryLimit};
    claimed_ += bytes;
  }
  return MemoryClaim(this, [this, bytes](const void*) {
    const MutexLock lock(mutex_);
    claimed_ -= bytes;
    ended_.notify_all();
  });
}

std::shared_ptr<void> MemoryClaims::add_keeper(std::function<void()> release) {
  MutexLock lock(mutex_);
  const auto place = keepers_.insert(keepers_.end(), std::move(release));
  lock.unlock();
  return {this, [this, place](void*) {
            const MutexLock removing(mutex_);
            keepers_.erase(place);
          }};
}

Result<MemoryClaim> claim_memory(Bytes bytes) {
  const Bytes ceiling = memory_ceiling();
  const Bytes most = ceiling > 0 ? usable_memory(ceiling) : memory_share_bytes() / 2;
  if (bytes > most)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("needs {}, but the memory limit leaves at most {}", format_bytes(bytes), format_bytes(most))};
  return MemoryClaims::of_process().claim(bytes);
}

}  // namespace tideline
