#include "research/placement/problem.h"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace tideline::placement {

Problem::Problem(const Application& placed, const Cluster& on)
    : app(placed),
      cluster(on),
      network(on),
      order(topological_order(placed)),
      incoming(placed.operators.size()),
      outgoing(placed.operators.size()),
      candidates(placed.operators.size()),
      fixed_prices(on.nodes.size()) {
  for (const auto& [node, price] : app.fixed_prices) fixed_prices[node] = price;
  for (const Node& node : cluster.nodes) {
    per_core_.push_back(node.slowdown / cores_of(node));
    per_byte_.push_back(node.memory_bytes ? 1 / static_cast<double>(*node.memory_bytes) : 0);
  }
  for (std::size_t stream = 0; stream < app.streams.size(); ++stream) {
    outgoing[app.streams[stream].from].push_back(stream);
    incoming[app.streams[stream].to].push_back(stream);
  }
  for (std::size_t op = 0; op < app.operators.size(); ++op) {
    const std::vector<std::size_t>& allowed = app.operators[op].nodes;
    for (std::size_t node = 0; node < network.size(); ++node)
      if ((allowed.empty() || std::ranges::binary_search(allowed, node)) &&
          std::max(core_share(op, node), memory_share(op, node)) <= 1 + kSlack)
        candidates[op].push_back(node);
  }
  find_typical();
  const bool is_sum = std::ranges::count(app.weights, 0.0) + 1 < std::ssize(app.weights);
  for (std::size_t metric = 0; metric < kMetricCount; ++metric)
    if (app.weights[metric] > 0) weights[metric] = is_sum ? app.weights[metric] / typical[metric] : 1;
}

void Problem::find_typical() {
  const std::size_t nodes = network.size();
  RouteSums sum;
  double pairs = 0;
  for (std::size_t from = 0; from < nodes; ++from)
    for (std::size_t to = 0; to < nodes; ++to) {
      const RouteSums& route = network.route(from, to);
      sum = {sum.delay_ms + route.delay_ms, sum.hops + route.hops, sum.risk + route.risk, sum.price + route.price};
      pairs += route.exists ? 1 : 0;
    }
  std::vector<double> finish(app.operators.size());
  for (const std::size_t op : order) {
    for (const std::size_t stream : incoming[op]) {
      const double rate = app.streams[stream].bytes_per_s;
      finish[op] = std::max(finish[op], finish[app.streams[stream].from] + sum.delay_ms / pairs);
      typical[kTraffic] += rate * sum.hops / pairs;
      typical[kRisk] += sum.risk / pairs;
      typical[kCost] += rate * sum.price * kGigabytesPerHour / pairs;
    }
    for (std::size_t node = 0; node < nodes; ++node) {
      const Metrics own = of_operator(op, node);
      finish[op] += own[kResponseTime] / static_cast<double>(nodes);
      for (const Metric metric : {kRisk, kCost}) typical[metric] += own[metric] / static_cast<double>(nodes);
    }
  }
  const double used_share = 1 - std::pow(1 - 1 / static_cast<double>(nodes), static_cast<double>(order.size()));
  for (const double price : fixed_prices) typical[kCost] += used_share * price;
  typical[kResponseTime] = std::ranges::max(finish);
  for (double& value : typical)
    if (value <= 0) value = 1;
}

std::vector<double> Problem::arc_lengths(const Metrics& factors, double bytes_per_s) const {
  std::vector<double> lengths;
  lengths.reserve(network.arcs().size());
  // This counts the last node's risk too, which is the same on all routes.
  for (const Arc& arc : network.arcs())
    lengths.push_back(factors[kResponseTime] * arc.delay_ms + factors[kRisk] * (arc.risk + network.node_risk(arc.to)) +
                      bytes_per_s * (factors[kTraffic] + factors[kCost] * arc.price * kGigabytesPerHour));
  return lengths;
}

double Problem::objective(const Metrics& metrics) const {
  return std::inner_product(metrics.begin(), metrics.end(), weights.begin(), 0.0);
}

}  // namespace tideline::placement
