// Network: a cluster's links as directed arcs, and the shortest route between any two nodes. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "planning/cluster/cluster.h"

namespace tideline::placement {

struct Arc {
  std::size_t from = 0;
  std::size_t to = 0;
  double bytes_per_s = 0;
  double delay_ms = 0;  // half of the round-trip time
  double risk = 0;      // -ln(availability)
  double price = 0;     // of a gigabyte
};

// A link carries data both ways. Where the opposite link exists too, each direction uses its own link.
std::vector<Arc> arcs_of(const Cluster& cluster);

// Sums over the arcs of a route. The risk includes the nodes that forward.
struct RouteSums {
  double delay_ms = 0;
  double hops = 0;
  double risk = 0;
  double price = 0;
  bool exists = false;
  std::uint32_t last_arc = 0;  // meaningless without hops
};

// The indices of a route's arcs, from the first to the last.
using ArcPath = std::vector<std::size_t>;

class Network {
 public:
  // The routes of least delay. Ties go by hops, bandwidth, availability, price and node names.
  explicit Network(const Cluster& cluster);
  // Replaces them by the routes of least length; ties go by delay, and then as above. REQUIRES: no arc's length is negative.
  void route_by(std::span<const double> lengths);
  // One such route; empty if there is none.
  ArcPath shortest(std::size_t from, std::size_t to, std::span<const double> lengths) const;
  RouteSums sums_of(const ArcPath& path) const;
  // Whether some two nodes are joined by more than one route.
  bool has_alternatives() const;

  double node_risk(std::size_t node) const { return risks_[node]; }
  std::size_t size() const { return size_; }
  const std::vector<Arc>& arcs() const { return arcs_; }
  const RouteSums& route(std::size_t from, std::size_t to) const { return routes_[from * size_ + to]; }
  // Calls `visit` with the index of each arc, from the last to the first; with none if there is no route.
  template <typename Visit>
  void for_each_arc(std::size_t from, std::size_t to, const Visit& visit) const {
    if (!route(from, to).exists) return;
    for (; to != from; to = arcs_[route(from, to).last_arc].from) visit(std::size_t{route(from, to).last_arc});
  }

 private:
  RouteSums extended(const RouteSums& route, std::size_t index) const;
  void search(std::size_t from, std::span<const double> lengths, std::span<RouteSums> routes) const;

  std::size_t size_;
  std::vector<Arc> arcs_;
  std::vector<std::vector<std::size_t>> leaving_;
  std::vector<std::string> names_;
  std::vector<double> risks_;
  std::vector<RouteSums> routes_;
};

}  // namespace tideline::placement
