// TracePlayer: applies the events of a trace to a local cluster, each at its time. Nothing else may use the cluster's processes
// meanwhile.
#pragma once

#include <vector>

#include "control/local/local_cluster.h"
#include "control/local/trace.h"
#include "core/platform/thread_pool.h"

namespace tideline {

class TracePlayer {
 public:
  // `cluster` must outlive it.
  TracePlayer(LocalCluster& cluster, std::vector<TraceEvent> events) : cluster_(cluster), events_(std::move(events)) {}
  ~TracePlayer() { (void)stop(); }
  TracePlayer(const TracePlayer&) = delete;
  TracePlayer& operator=(const TracePlayer&) = delete;

  // Time 0 is now.
  void start();
  // The error of an event that could not be applied.
  Status stop();

 private:
  LocalCluster& cluster_;
  const std::vector<TraceEvent> events_;
  const CancelToken stop_;
  Status outcome_;  // of the pool's job, until it has finished
  ThreadPool pool_;
};

}  // namespace tideline
