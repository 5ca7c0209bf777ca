#include "node/daemon/node_caches.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/log.h"

namespace tideline {

NodeCaches::NodeCaches(LoadedSegments& memory, CacheSharing sharing, std::string node)
    : memory_(memory), sharing_(std::move(sharing)), node_(std::move(node)) {
  memory_.set_release_unused([this] {
    const MutexLock lock(mutex_);
    return drop_unused();
  });
}

NodeCaches::~NodeCaches() { memory_.set_release_unused(nullptr); }

Status NodeCaches::authorise(const std::string& name, const Principal& principal) const {
  const auto members = sharing_.members.find(name);
  if (!principal.is_authenticated()) {
    if (sharing_.members.empty() || members != sharing_.members.end()) return {};
    return Error{ErrorCode::kPermissionDenied,
                 fmt::format("'{0}' has no shared cache '{1}': start it with --shared-cache {1}", node_, name)};
  }
  if (members != sharing_.members.end() && (members->second.contains(principal.name) || members->second.contains("*"))) return {};
  // The same whether or not the name exists.
  return Error{ErrorCode::kPermissionDenied,
               fmt::format("'{0}' may not use the shared cache '{1}': start '{2}' with --shared-cache {1}={0}", principal.name,
                           name, node_)};
}

Bytes NodeCaches::reserved_bytes() const {
  Bytes bytes = 0;
  for (const auto& [id, shared] : shared_) bytes += shared.bytes;
  return bytes;
}

bool NodeCaches::drop_unused() {
  const auto oldest = std::ranges::min_element(
      shared_, {}, [](const auto& entry) { return std::pair(entry.second.is_used(), entry.second.last_used); });
  if (oldest == shared_.end() || oldest->second.is_used()) return false;
  shared_.erase(oldest);
  return true;
}

Result<std::shared_ptr<void>> NodeCaches::reserve_shared(const wire::StageCache& told, Bytes bytes) {
  const std::string what = fmt::format("the shared cache '{}' of {} results", told.shared->name, told.size);
  Bytes used_bytes = 0;
  std::size_t used = 0;
  for (const auto& [id, shared] : shared_)
    if (shared.is_used()) {
      used_bytes += shared.bytes;
      ++used;
    }
  // Before anything is dropped: a refused cache costs the others nothing.
  if (used >= kSharedMax)
    return Error{ErrorCode::kOverloaded, fmt::format("{} does not fit: {} shared caches are in use", what, used)};
  if (used_bytes + bytes > sharing_.bytes)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("{} needs {}, and {} of {} are in use; reduce its size, or raise --shared-cache-bytes", what,
                             format_bytes(bytes), format_bytes(used_bytes), format_bytes(sharing_.bytes))};
  while (reserved_bytes() + bytes > sharing_.bytes || shared_.size() >= kSharedMax) drop_unused();
  return set_aside(bytes, what);
}

Result<std::shared_ptr<void>> NodeCaches::set_aside(Bytes bytes, std::string_view what) {
  while (true) {
    auto room = memory_.set_aside(bytes, what);
    if (room || !drop_unused()) return room;
  }
}

Result<std::shared_ptr<FeatureCache>> NodeCaches::open(const wire::StageCache& told, const Principal& principal) {
  const Bytes bytes = told.size * FeatureCache::bytes_each(told);
  if (!told.shared) {
    const MutexLock lock(mutex_);
    TIDELINE_TRY(auto room, set_aside(bytes, fmt::format("a cache of {} results", told.size)));
    return std::make_shared<FeatureCache>(told, std::move(room));
  }
  TIDELINE_CHECK_OK(authorise(told.shared->name, principal));
  const Id id{told.shared->name, told.shared->results, told.size, told.distance, told.eviction, told.max_age_ms};
  const MutexLock lock(mutex_);
  auto found = shared_.find(id);
  if (found == shared_.end()) {
    TIDELINE_TRY(auto room, reserve_shared(told, bytes));
    if (std::ranges::any_of(shared_, [&](const auto& other) { return std::get<0>(other.first) == told.shared->name; }))
      log(LogLevel::kInfo, fmt::format("a caller gets a separate shared cache '{}': its model, settings or codecs differ from "
                                       "those of earlier callers",
                                       told.shared->name));
    found = shared_.emplace(id, Shared{std::make_shared<FeatureCache::Store>(told, std::move(room)), bytes, {}}).first;
  }
  found->second.last_used = std::chrono::steady_clock::now();
  return std::make_shared<FeatureCache>(told, found->second.store, counters_);
}

void NodeCaches::sweep(SteadyTime now) {
  const MutexLock lock(mutex_);
  for (auto entry = shared_.begin(); entry != shared_.end();) {
    Shared& shared = entry->second;
    const bool is_used = shared.is_used();
    if (is_used) shared.last_used = now;
    shared.store->drop_expired(now);
    entry = !is_used && shared.store->entries() == 0 ? shared_.erase(entry) : std::next(entry);
  }
}

NodeCaches::Figures NodeCaches::figures() const {
  const MutexLock lock(mutex_);
  Figures figures{.caches = shared_.size(), .reserved_bytes = reserved_bytes()};
  for (const auto& [id, shared] : shared_) figures.entries += shared.store->entries();
  return figures;
}

}  // namespace tideline
