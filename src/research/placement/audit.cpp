#include "research/placement/audit.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include <fmt/format.h>

namespace tideline::placement {
namespace {

// Twice what the solvers allow, so that their rounding decides nothing.
bool exceeds(double used, double capacity) { return used > capacity * (1 + 2e-9); }

class Auditor {
 public:
  Auditor(const Application& application, const Cluster& cluster, const Placement& placement)
      : app_(application), cluster_(cluster), placement_(placement), delays_(application.streams.size()) {
    for (const Link& link : cluster.links)
      links_[{static_cast<std::size_t>(link.from), static_cast<std::size_t>(link.to)}] = &link;
  }

  Audit run() {
    check_nodes();
    for (std::size_t stream = 0; stream < app_.streams.size(); ++stream) follow(stream);
    for (const auto& [ends, rate] : rates_) {
      const auto forward = links_.find(ends);
      const double capacity =
          forward != links_.end() ? forward->second->bytes_per_s : links_.at({ends.second, ends.first})->back_bytes_per_s;
      if (exceeds(rate, capacity))
        report("the bandwidth from '{}' to '{}': {} are needed, and it has {}", name(ends.first), name(ends.second),
               format_bandwidth(rate), format_bandwidth(capacity));
    }
    find_response_time();
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if (const auto& limit = app_.limits[metric]; limit && exceeds(audit_.metrics[metric], *limit))
        report("the limit on {}: it is {}, and the limit is {}", kMetricNames[metric],
               format_metric(metric, audit_.metrics[metric]), format_metric(metric, *limit));
    return std::move(audit_);
  }

 private:
  using Ends = std::pair<std::size_t, std::size_t>;

  template <typename... Arguments>
  void report(fmt::format_string<Arguments...> text, Arguments&&... arguments) {
    audit_.violations.push_back(fmt::format(text, std::forward<Arguments>(arguments)...));
  }
  const std::string& name(std::size_t node) const { return cluster_.nodes[node].name; }

  void check_nodes() {
    audit_.cores.assign(cluster_.nodes.size(), 0);
    std::vector<double> memory(cluster_.nodes.size());
    for (std::size_t i = 0; i < app_.operators.size(); ++i) {
      const Operator& op = app_.operators[i];
      const std::size_t at = placement_.nodes[i];
      if (!op.nodes.empty() && std::ranges::find(op.nodes, at) == op.nodes.end())
        report("the nodes of '{}': '{}' is not among them", op.name, name(at));
      audit_.cores[at] += op.cores * cluster_.nodes[at].slowdown;
      memory[at] += static_cast<double>(op.memory);
      audit_.metrics[kRisk] -= std::log(cluster_.nodes[at].availability);
    }
    for (const auto& [at, price] : app_.fixed_prices)
      if (std::ranges::count(placement_.nodes, at) > 0) audit_.metrics[kCost] += price;
    for (std::size_t at = 0; at < cluster_.nodes.size(); ++at) {
      const Node& node = cluster_.nodes[at];
      const int cores = node.threads * node.workers.value_or(1);
      audit_.metrics[kCost] += audit_.cores[at] * node.price.value_or(0);
      if (exceeds(audit_.cores[at], cores))
        report("the cores of '{}': {:.4g} are needed, and it has {}", node.name, audit_.cores[at], cores);
      if (node.memory_bytes && exceeds(memory[at], static_cast<double>(*node.memory_bytes)))
        report("the memory of '{}': {} are needed, and it has {}", node.name,
               format_bytes(static_cast<Bytes>(std::min(memory[at], 1e19))), format_bytes(*node.memory_bytes));
    }
  }

  void follow(std::size_t index) {
    const Stream& stream = app_.streams[index];
    const std::vector<std::size_t>& route = placement_.routes[index];
    const std::size_t from = placement_.nodes[stream.from], to = placement_.nodes[stream.to];
    bool is_route = !route.empty() && route.front() == from && route.back() == to;
    for (std::size_t hop = 1; is_route && hop < route.size(); ++hop) {
      auto link = links_.find({route[hop - 1], route[hop]});
      if (link == links_.end()) link = links_.find({route[hop], route[hop - 1]});
      is_route = link != links_.end();
      if (!is_route) break;
      rates_[{route[hop - 1], route[hop]}] += stream.bytes_per_s;
      delays_[index] += link->second->rtt.count() / 2;
      audit_.metrics[kTraffic] += stream.bytes_per_s;
      audit_.metrics[kCost] += stream.bytes_per_s * 3600 / 1e9 * link->second->price;
      audit_.metrics[kRisk] -= std::log(link->second->availability * (hop > 1 ? cluster_.nodes[route[hop - 1]].availability : 1));
    }
    if (!is_route)
      report("the stream from '{}' to '{}': no links join '{}' and '{}'", app_.operators[stream.from].name,
             app_.operators[stream.to].name, name(from), name(to));
  }

  // Bellman-Ford for the longest path.
  void find_response_time() {
    const auto time = [&](std::size_t op) {
      return app_.operators[op].time.count() * cluster_.nodes[placement_.nodes[op]].slowdown;
    };
    std::vector<double> finish;
    for (std::size_t op = 0; op < app_.operators.size(); ++op) finish.push_back(time(op));
    for (bool has_changed = true; std::exchange(has_changed, false);)
      for (std::size_t index = 0; index < app_.streams.size(); ++index) {
        const Stream& stream = app_.streams[index];
        const double later = finish[stream.from] + delays_[index] + time(stream.to);
        has_changed = has_changed || later > finish[stream.to];
        finish[stream.to] = std::max(finish[stream.to], later);
      }
    audit_.metrics[kResponseTime] = std::ranges::max(finish);
  }

  const Application& app_;
  const Cluster& cluster_;
  const Placement& placement_;
  std::map<Ends, const Link*> links_;
  std::map<Ends, double> rates_;
  std::vector<double> delays_;
  Audit audit_;
};

}  // namespace

Audit audit(const Application& application, const Cluster& cluster, const Placement& placement) {
  return Auditor(application, cluster, placement).run();
}

}  // namespace tideline::placement
