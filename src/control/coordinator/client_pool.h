// ClientPool: lends clients for work that leaves nothing in their session, such as uploading segments and starting streams.
//
// A new client costs a TLS handshake at each node of its route. When a server fails or returns, all tasks of a gateway are
// deployed within seconds, and so share a few clients. Thread-safe.
#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <memory>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "net/client/client.h"

namespace tideline::fleet {

class ClientPool {
 public:
  // `linger` is the idle timeout of a client. `transport` must outlive the pool.
  explicit ClientPool(Transport& transport, Nanos linger = std::chrono::seconds(5)) : transport_(transport), linger_(linger) {}

  // Calls `work` with a client of that cluster that no other thread has. If it fails the client is closed, because an unfinished
  // upload belongs to its session until that ends.
  Status lend(const Cluster& cluster, const std::function<Status(ClusterClient&)>& work);
  Transport& transport() const { return transport_; }

 private:
  struct Entry {
    Cluster cluster;
    std::unique_ptr<ClusterClient> client;
    SteadyTime closes_at;
  };
  void close_unused();

  Transport& transport_;
  const Nanos linger_;
  Mutex mutex_;
  std::list<Entry> idle_ TIDELINE_GUARDED_BY(mutex_);  // the most recently used first
  ThreadPool timer_{1};                                // last: its jobs use the members above
};

}  // namespace tideline::fleet
