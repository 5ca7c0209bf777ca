// Counts results by the route and cut that computed them. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "core/base/mutex.h"
#include "net/metrics/exposition.h"

namespace tideline::metrics {

using RouteCounts = std::map<std::string, std::uint64_t>;

class RouteResults {
 public:
  // A result without a route is not counted.
  void add(const std::string& route) {
    const MutexLock lock(mutex_);
    if (!route.empty()) ++counts_[route];
  }
  RouteCounts counts() const {
    const MutexLock lock(mutex_);
    return counts_;
  }

 private:
  mutable Mutex mutex_;
  RouteCounts counts_ TIDELINE_GUARDED_BY(mutex_);
};

inline void add_route_results(Exposition& out, const Labels& owner, const RouteCounts& counts) {
  for (const auto& [route, count] : counts) {
    Labels labels = owner;
    labels.emplace_back("route", route);
    out.add(CounterName{"tideline_route_results_total", "Results, by the nodes and the cut that computed them."}, labels, count);
  }
}

}  // namespace tideline::metrics
