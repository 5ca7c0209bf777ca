#include "node/daemon/quotas.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_reason.h"

namespace tideline {
namespace {

// Reading status takes a few connections, so an observer cannot use up those of the callers.
constexpr std::size_t kObserverConnectionsMax = 32;

}  // namespace

Result<std::shared_ptr<void>> ConnectionQuota::reserve(const Principal& principal) {
  if (!principal.is_authenticated()) return std::shared_ptr<void>();
  const bool is_observer = principal.role == trust::Role::kObserver;
  const std::size_t limit = is_observer ? std::min(connections_max_, kObserverConnectionsMax) : connections_max_;
  const std::lock_guard lock(mutex_);
  std::erase_if(tokens_, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<void>& known = tokens_[principal.on_behalf_of()];
  if (static_cast<std::size_t>(known.use_count()) >= limit)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("'{}' has all its {} connections (--identity-connections{})", principal.name, limit,
                             limit < connections_max_ ? "; role observer" : ""),
                 ErrorReason::kConnectionQuota};
  std::shared_ptr<void> token = known.lock();
  if (!token) known = token = std::make_shared<char>();
  return token;
}

}  // namespace tideline
