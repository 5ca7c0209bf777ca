// LinkWatch: what links carry while requests run over them, as a factor on the bandwidth of the cluster file. Thread-safe.
//
// Single measurements scatter: what counts is the state that the latest of them are of (net/health/change_points.h). Each request
// measures the links that it crosses. Of a link that none has crossed for a second, or with too few bytes to tell, echoes between
// its two nodes say it; they take the link some hundredths of its time. Where a node is too old for echoes over its links, what
// is known of one is forgotten after ten seconds, so that requests try it again.
//
//   LinkWatch watch(client, cluster, {0});
//   watch.learn(0, Millis(12), Millis(48));   // the same bytes would take 12 ms: a quarter of the bandwidth
//   use(watch.factors());
#pragma once

#include <cstdint>
#include <thread>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "net/client/client.h"
#include "net/health/change_points.h"
#include "planning/cluster/cluster.h"

namespace tideline {

class LinkWatch {
 public:
  // `links`, by their index in the cluster, are those that matter: each is measured before this returns, some seconds at most.
  // The client must outlive it.
  LinkWatch(ClusterClient& client, const Cluster& cluster, std::vector<std::uint32_t> links);
  ~LinkWatch();
  LinkWatch(const LinkWatch&) = delete;
  LinkWatch& operator=(const LinkWatch&) = delete;

  // Bytes that take `expected` at the bandwidth of the cluster file took so long. Too short a time says nothing.
  void learn(std::uint32_t link, Millis expected, Millis took);
  // Nothing came over it.
  void has_failed(std::uint32_t link);
  // By link of the cluster; 1 of those that are not watched.
  std::vector<double> factors() const;

 private:
  struct Seen {
    ChangePoints states;  // of the factor's logarithm
    double factor = 1;
    SteadyTime at{};         // when that was measured
    SteadyTime due{};        // when echoes are to measure it again
    bool has_echoes = true;  // its nodes can measure it
  };
  void watch();
  void measure(std::uint32_t link);
  // Of so many bytes over it, without the round trip.
  Result<Millis> time_of(const Link& link, std::uint64_t bytes) const;

  ClusterClient& client_;
  const Cluster cluster_;
  const std::vector<std::uint32_t> links_;
  const CancelToken stop_;
  mutable Mutex mutex_;
  std::vector<Seen> seen_ TIDELINE_GUARDED_BY(mutex_);  // by link of the cluster
  std::thread thread_;
};

}  // namespace tideline
