#include "node/daemon/private_deals.h"

#include <utility>

#include "core/base/error_reason.h"
#include "net/wire/messages.h"

namespace tideline {

PrivateDeals::Hold PrivateDeals::add(Half half, SteadyTime now) {
  const wire::SessionId random = wire::random_session_id();
  const Sha256 ticket = sha256(std::string(random.bytes.begin(), random.bytes.end()));
  std::shared_ptr<void> keeps(this, [ticket](PrivateDeals* deals) {
    const MutexLock lock(deals->mutex_);
    deals->entries_.erase(ticket);
  });
  const MutexLock lock(mutex_);
  entries_.emplace(ticket, Entry{std::move(half), now + kLifetime});
  return {ticket, std::move(keeps)};
}

Result<PrivateDeals::Half> PrivateDeals::take(const Sha256& ticket, const std::string& server, const std::string& owner) {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(ticket);
  if (found == entries_.end())
    return Error{ErrorCode::kNotFound, "this deal is used, expired or unknown; start a new one", ErrorReason::kLostOnNode};
  if (found->second.half.server != server || found->second.half.owner != owner)
    return Error{ErrorCode::kPermissionDenied, "only the server of a deal may fetch its material"};
  return std::move(entries_.extract(found).mapped().half);
}

void PrivateDeals::expire(SteadyTime now) {
  const MutexLock lock(mutex_);
  std::erase_if(entries_, [&](const auto& entry) { return entry.second.until <= now; });
}

}  // namespace tideline
