#include "runtime/adapt/conditions.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/statistics.h"

namespace tideline::adapt {
namespace {

// Round trips are compared with this added: less is the noise of a scheduler.
constexpr Millis kRoundTripNoise{2};
constexpr double kFactorMax = 1e6;
// From this share on, a difference to the file is worth a mention.
constexpr double kNotable = 0.25;

bool apart(double a, double b, double share) { return std::max(a, b) > std::min(a, b) * (1 + share); }

bool apart(Millis a, Millis b, double share) {
  return apart((a + kRoundTripNoise).count(), (b + kRoundTripNoise).count(), share);
}

double follow(ChangePoints& series, double factor) {
  series.add(std::log(std::clamp(factor, 1 / kFactorMax, kFactorMax)));
  return std::exp(series.level());
}

}  // namespace

Conditions nominal_conditions(const Cluster& cluster) {
  Conditions conditions{.nodes = std::vector<NodeCondition>(cluster.nodes.size())};
  for (const Link& link : cluster.links) conditions.links.push_back({.rtt = link.rtt});
  return conditions;
}

Cluster cluster_under(const Cluster& cluster, const Conditions& conditions) {
  Cluster now = cluster;
  for (std::size_t i = 0; i < now.nodes.size(); ++i) now.nodes[i].slowdown *= conditions.nodes[i].slowdown;
  now.links.clear();
  const auto is_up = [&](NodeId node) { return conditions.nodes[static_cast<std::size_t>(node)].is_up; };
  for (std::size_t i = 0; i < cluster.links.size(); ++i) {
    Link link = cluster.links[i];
    if (!conditions.links[i].is_up || !is_up(link.from) || !is_up(link.to)) continue;
    link.bytes_per_s *= conditions.links[i].bandwidth;
    link.back_bytes_per_s *= conditions.links[i].bandwidth;
    link.rtt = conditions.links[i].rtt;
    now.links.push_back(std::move(link));
  }
  return now;
}

bool differ(const Conditions& a, const Conditions& b, double share) {
  const auto same_node = [&](const NodeCondition& x, const NodeCondition& y) {
    return x.is_up == y.is_up && !apart(x.slowdown, y.slowdown, share);
  };
  const auto same_link = [&](const LinkCondition& x, const LinkCondition& y) {
    return x.is_up == y.is_up && !apart(x.bandwidth, y.bandwidth, share) && !apart(x.rtt, y.rtt, share);
  };
  return !std::ranges::equal(a.nodes, b.nodes, same_node) || !std::ranges::equal(a.links, b.links, same_link) ||
         apart(a.demand_per_s, b.demand_per_s, share);
}

std::string describe(const Cluster& cluster, const Conditions& conditions) {
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const NodeCondition& node = conditions.nodes[i];
    if (!node.is_up)
      parts.push_back(fmt::format("{} is down", cluster.nodes[i].name));
    else if (apart(node.slowdown, 1, kNotable))
      parts.push_back(fmt::format("{} takes {:.1f} times its predicted time", cluster.nodes[i].name, node.slowdown));
  }
  for (std::size_t i = 0; i < cluster.links.size(); ++i) {
    const Link& link = cluster.links[i];
    const LinkCondition& now = conditions.links[i];
    const std::string name = fmt::format("{} -> {}", cluster.nodes[static_cast<std::size_t>(link.from)].name,
                                         cluster.nodes[static_cast<std::size_t>(link.to)].name);
    if (!now.is_up)
      parts.push_back(fmt::format("{} is down", name));
    else if (apart(now.bandwidth, 1, kNotable) || apart(now.rtt, link.rtt, kNotable))
      parts.push_back(
          fmt::format("{} has {}, {}", name, format_bandwidth(link.bytes_per_s * now.bandwidth), format_millis(now.rtt)));
  }
  return fmt::format("{}", fmt::join(parts, "; "));
}

Estimator::Estimator(const Cluster& cluster)
    : conditions_(nominal_conditions(cluster)),
      slowdowns_(cluster.nodes.size()),
      bandwidths_(cluster.links.size()),
      round_trips_(cluster.links.size()) {
  for (const Link& link : cluster.links) nominal_rtt_.push_back(link.rtt);
}

void Estimator::add(std::span<const Sample> samples) {
  std::map<std::pair<Sample::Kind, std::uint32_t>, std::vector<double>> values;
  for (const Sample& sample : samples) {
    const std::size_t count = sample.kind == Sample::Kind::kSlowdown ? slowdowns_.size() : bandwidths_.size();
    if (sample.index < count && std::isfinite(sample.value) && sample.value >= 0)
      values[{sample.kind, sample.index}].push_back(sample.value);
  }
  for (auto& [key, list] : values) add(key.first, key.second, median(std::move(list)));
}

void Estimator::forget_node(std::uint32_t index) {
  slowdowns_.at(index) = ChangePoints();
  conditions_.nodes[index].slowdown = 1;
}

void Estimator::add(Sample::Kind kind, std::uint32_t index, double value) {
  switch (kind) {
    case Sample::Kind::kSlowdown: conditions_.nodes[index].slowdown = follow(slowdowns_[index], value); break;
    case Sample::Kind::kBandwidth: conditions_.links[index].bandwidth = follow(bandwidths_[index], value); break;
    case Sample::Kind::kRoundTrip: {
      const Millis unit = nominal_rtt_[index] + kRoundTripNoise;
      const double factor = follow(round_trips_[index], (Millis(value) + kRoundTripNoise) / unit);
      conditions_.links[index].rtt = std::max(Millis(0), factor * unit - kRoundTripNoise);
      break;
    }
  }
}

}  // namespace tideline::adapt
