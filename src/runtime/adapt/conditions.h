// Conditions: the state of a cluster's nodes and links, relative to the cluster file, and its estimation from samples. Values.
//
//   Estimator estimator(cluster);
//   estimator.add(samples);
//   const Cluster now = cluster_under(cluster, estimator.conditions());
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "net/health/change_points.h"
#include "planning/cluster/cluster.h"

namespace tideline::adapt {

struct NodeCondition {
  bool is_up = true;
  double slowdown = 1;  // measured over predicted time, with the wait for other callers' work
  bool operator==(const NodeCondition&) const = default;
};

struct LinkCondition {
  bool is_up = true;
  double bandwidth = 1;  // as a factor on the file's, in both directions
  Millis rtt{0};
  bool operator==(const LinkCondition&) const = default;
};

// By the indices of the cluster.
struct Conditions {
  std::vector<NodeCondition> nodes = {};
  std::vector<LinkCondition> links = {};
  double demand_per_s = 0;  // the rate of requests at which some were lost; 0: none
  bool operator==(const Conditions&) const = default;
};

Conditions nominal_conditions(const Cluster& cluster);
// The same nodes. Links that are down, or have an end that is, are removed.
Cluster cluster_under(const Cluster& cluster, const Conditions& conditions);
// Whether anything went up or down, or differs by more than `share`.
bool differ(const Conditions& a, const Conditions& b, double share);
// What is notably unlike the file: "server is down; camera -> gateway 2 Mbit/s, 40 ms". Empty if nothing is.
std::string describe(const Cluster& cluster, const Conditions& conditions);

// One measurement of a node or a link.
struct Sample {
  enum class Kind : std::uint8_t {
    kSlowdown,   // of a node, as NodeCondition::slowdown
    kBandwidth,  // of a link, as LinkCondition::bandwidth
    kRoundTrip,  // of a link, in milliseconds
  };
  Kind kind = Kind::kSlowdown;
  std::uint32_t index = 0;
  double value = 0;
};

// Follows the level of each quantity across jumps, and averages the noise between them.
class Estimator {
 public:
  explicit Estimator(const Cluster& cluster);
  // The samples of one quantity count as one, their median, so the cost does not grow with the request rate. Samples that are
  // not finite, negative or out of range are dropped.
  void add(std::span<const Sample> samples);
  // The node has its predicted speed again, and no samples.
  void forget_node(std::uint32_t index);
  // With everything up.
  const Conditions& conditions() const { return conditions_; }

 private:
  void add(Sample::Kind kind, std::uint32_t index, double value);

  Conditions conditions_;
  std::vector<Millis> nominal_rtt_;
  // Of logarithms.
  std::vector<ChangePoints> slowdowns_;
  std::vector<ChangePoints> bandwidths_;
  std::vector<ChangePoints> round_trips_;
};

}  // namespace tideline::adapt
