#include "research/placement/network.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <queue>
#include <set>
#include <string_view>
#include <tuple>
#include <utility>

namespace tideline::placement {

std::vector<Arc> arcs_of(const Cluster& cluster) {
  std::set<std::pair<NodeId, NodeId>> listed;
  for (const Link& link : cluster.links) listed.emplace(link.from, link.to);
  std::vector<Arc> arcs;
  for (const Link& link : cluster.links) {
    Arc arc{static_cast<std::size_t>(link.from),
            static_cast<std::size_t>(link.to),
            link.bytes_per_s,
            link.rtt.count() / 2,
            -std::log(link.availability),
            link.price};
    arcs.push_back(arc);
    if (listed.contains({link.to, link.from})) continue;
    std::swap(arc.from, arc.to);
    arc.bytes_per_s = link.back_bytes_per_s;
    arcs.push_back(arc);
  }
  return arcs;
}

Network::Network(const Cluster& cluster) : size_(cluster.nodes.size()), arcs_(arcs_of(cluster)), leaving_(size_) {
  for (std::size_t arc = 0; arc < arcs_.size(); ++arc) leaving_[arcs_[arc].from].push_back(arc);
  for (const Node& node : cluster.nodes) {
    names_.push_back(node.name);
    risks_.push_back(-std::log(node.availability));
  }
  route_by(std::vector<double>(arcs_.size()));
}

void Network::route_by(std::span<const double> lengths) {
  routes_.assign(size_ * size_, {});
  for (std::size_t from = 0; from < size_; ++from) search(from, lengths, std::span(routes_).subspan(from * size_, size_));
}

ArcPath Network::shortest(std::size_t from, std::size_t to, std::span<const double> lengths) const {
  std::vector<RouteSums> routes(size_);
  search(from, lengths, routes);
  ArcPath path;
  for (; to != from && routes[to].exists; to = arcs_[path.back()].from) path.push_back(routes[to].last_arc);
  std::ranges::reverse(path);
  return path;
}

RouteSums Network::sums_of(const ArcPath& path) const {
  RouteSums sums{.exists = true};
  for (const std::size_t arc : path) sums = extended(sums, arc);
  return sums;
}

bool Network::has_alternatives() const {
  // A forest has one link for each node but the first of each tree.
  std::size_t forest_links = 0;
  for (std::size_t node = 0; node < size_; ++node)
    forest_links += std::ranges::any_of(std::span(routes_).subspan(node * size_, node), &RouteSums::exists) ? 1 : 0;
  return arcs_.size() > 2 * forest_links;
}

RouteSums Network::extended(const RouteSums& route, std::size_t index) const {
  const Arc& arc = arcs_[index];
  return {.delay_ms = route.delay_ms + arc.delay_ms,
          .hops = route.hops + 1,
          .risk = route.risk + (route.hops > 0 ? risks_[arc.from] : 0) + arc.risk,
          .price = route.price + arc.price,
          .exists = true,
          .last_arc = static_cast<std::uint32_t>(index)};
}

// Dijkstra's algorithm.
void Network::search(std::size_t from, std::span<const double> lengths, std::span<RouteSums> routes) const {
  using Distance = std::tuple<double, double, double>;  // length, delay, hops
  using Entry = std::pair<Distance, std::size_t>;
  std::vector<Distance> distances(size_);
  std::vector<double> widths(size_, HUGE_VAL);
  // No part of it depends on the order of the file.
  const auto rank = [&](const RouteSums& route, double width) {
    return std::tuple(-width, route.risk, route.price, std::string_view(names_[arcs_[route.last_arc].from]));
  };
  routes[from].exists = true;
  std::priority_queue<Entry, std::vector<Entry>, std::greater<>> queue;
  for (queue.emplace(Distance(), from); !queue.empty();) {
    const auto [reached, node] = queue.top();
    queue.pop();
    if (reached != distances[node]) continue;
    for (const std::size_t index : leaving_[node]) {
      const std::size_t to = arcs_[index].to;
      const RouteSums longer = extended(routes[node], index);
      const Distance distance{std::get<0>(reached) + lengths[index], longer.delay_ms, longer.hops};
      const double width = std::min(widths[node], arcs_[index].bytes_per_s);
      if (!routes[to].exists || distance < distances[to])
        queue.emplace(distance, to);
      else if (distance != distances[to] || rank(routes[to], widths[to]) <= rank(longer, width))
        continue;
      routes[to] = longer;
      distances[to] = distance;
      widths[to] = width;
    }
  }
}

}  // namespace tideline::placement
