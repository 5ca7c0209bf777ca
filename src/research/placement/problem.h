// Problem: the placement of an application on a cluster, in the terms that the solvers share (docs/internals/placement.md). It is
// the ODP model of Cardellini, Grassi, Lo Presti and Nardelli (DEBS 2016), with routing and fixed prices. Constant once it is
// made.
#pragma once

#include <cstddef>
#include <vector>

#include "research/placement/application.h"
#include "research/placement/network.h"

namespace tideline::placement {

// The node of each operator.
using Assignment = std::vector<std::size_t>;

struct Solution {
  Assignment nodes = {};
  std::vector<ArcPath> paths = {};  // of each stream; empty if its ends share a node, or no links join them
};

// A capacity or limit may be exceeded by this share of it, which is rounding.
inline constexpr double kSlack = 1e-9;
// One byte per second, in gigabytes per hour.
inline constexpr double kGigabytesPerHour = 3600e-9;

inline double cores_of(const Node& node) { return 1.0 * node.threads * node.workers.value_or(1); }

class Problem {
 public:
  // Both must outlive it.
  Problem(const Application& placed, const Cluster& on);

  // Shares of the node's capacity.
  double core_share(std::size_t op, std::size_t node) const { return app.operators[op].cores * per_core_[node]; }
  double memory_share(std::size_t op, std::size_t node) const {
    return static_cast<double>(app.operators[op].memory) * per_byte_[node];
  }
  // What they add to each metric; to the response time, for the paths through them.
  Metrics of_operator(std::size_t op, std::size_t node) const {
    const double slowdown = cluster.nodes[node].slowdown;
    return {app.operators[op].time.count() * slowdown, 0, network.node_risk(node),
            app.operators[op].cores * slowdown * cluster.nodes[node].price.value_or(0)};
  }
  Metrics of_stream(std::size_t stream, const RouteSums& route) const {
    const double rate = app.streams[stream].bytes_per_s;
    return {route.delay_ms, rate * route.hops, route.risk, rate * route.price * kGigabytesPerHour};
  }
  // Of each arc, such that the shortest route has the least weighted metrics for a stream of this rate.
  std::vector<double> arc_lengths(const Metrics& factors, double bytes_per_s) const;
  bool matters(Metric metric) const { return weights[metric] > 0 || app.limits[metric].has_value(); }
  double objective(const Metrics& metrics) const;
  // The share by which `value` exceeds the metric's limit; not above 0 if it keeps to it. REQUIRES: it has a limit.
  double excess(Metric metric, double value) const { return (value - *app.limits[metric]) / limit_unit(metric); }
  double limit_unit(Metric metric) const { return *app.limits[metric] > 0 ? *app.limits[metric] : typical[metric]; }

  const Application& app;
  const Cluster& cluster;
  const Network network;
  const std::vector<std::size_t> order;                      // topological
  std::vector<std::vector<std::size_t>> incoming, outgoing;  // the streams of each operator
  std::vector<std::vector<std::size_t>> candidates;          // its allowed nodes on which it fits alone, ascending
  std::vector<double> fixed_prices;                          // of each node
  Metrics typical{};                                         // of a placement at random, whatever the capacities; above 0
  Metrics weights{};  // of the objective: with several metrics, each is divided by its typical value

 private:
  void find_typical();
  std::vector<double> per_core_, per_byte_;
};

}  // namespace tideline::placement
