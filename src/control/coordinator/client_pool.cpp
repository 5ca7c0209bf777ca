#include "control/coordinator/client_pool.h"

#include <algorithm>

namespace tideline::fleet {

Status ClientPool::lend(const Cluster& cluster, const std::function<Status(ClusterClient&)>& work) {
  std::list<Entry> lent;
  {
    const MutexLock lock(mutex_);
    const auto fits = [&](const Entry& entry) { return entry.cluster.source == cluster.source && entry.cluster == cluster; };
    if (const auto found = std::ranges::find_if(idle_, fits); found != idle_.end()) lent.splice(lent.end(), idle_, found);
  }
  if (lent.empty())
    lent.push_back({.cluster = cluster, .client = std::make_unique<ClusterClient>(transport_, cluster), .closes_at = {}});
  TIDELINE_CHECK_OK(work(*lent.front().client));
  const MutexLock lock(mutex_);
  lent.front().closes_at = deadline_in(linger_);
  if (timer_.post([this] { close_unused(); }, lent.front().closes_at)) idle_.splice(idle_.begin(), lent);
  return {};
}

void ClientPool::close_unused() {
  std::list<Entry> unused;  // closed after the lock is released
  const MutexLock lock(mutex_);
  const auto is_due = [now = std::chrono::steady_clock::now()](const Entry& entry) { return entry.closes_at <= now; };
  unused.splice(unused.end(), idle_, std::ranges::find_if(idle_, is_due), idle_.end());
}

}  // namespace tideline::fleet
