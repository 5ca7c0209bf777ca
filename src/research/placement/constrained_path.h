// The multi-constrained optimal path (MCOP): the best path between two nodes that keeps to limits on several sums. Exact, by
// labels that no other label dominates. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "planning/cluster/cluster.h"

namespace tideline::placement {

// One-way milliseconds; links; -ln(availability) of the links and the nodes that forward; money per gigabyte.
enum PathMetric : std::size_t { kPathDelay, kPathHops, kPathRisk, kPathPrice, kPathMetricCount };
using PathSums = std::array<double, kPathMetricCount>;
inline constexpr std::array<std::string_view, kPathMetricCount> kPathMetricNames{"delay", "hops", "availability", "price"};
std::string format_path_metric(PathMetric metric, double value);

struct PathQuestion {
  std::size_t from = 0;
  std::size_t to = 0;
  PathMetric objective = kPathDelay;
  std::array<std::optional<double>, kPathMetricCount> limits = {};
  double bytes_per_s = 0;  // that each link must have
};
// "delay=20ms", "hops=3", "availability=0.99", "price=0.05", "bandwidth=10Mbit/s".
Status parse_path_limit(std::string_view text, PathQuestion& question);

struct ConstrainedPath {
  std::vector<std::size_t> nodes = {};
  PathSums sums{};
  double bytes_per_s = 0;  // of its narrowest link; infinite without links
};

// kInfeasible names the limits that conflict. The problem is NP-hard: kOverloaded beyond a few seconds of work. kCancelled.
Result<ConstrainedPath> find_path(const Cluster& cluster, const PathQuestion& question, const CancelToken& cancel);

}  // namespace tideline::placement
