#include "research/placement/constrained_path.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <queue>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/base/yaml.h"
#include "research/placement/network.h"

namespace tideline::placement {
namespace {

constexpr std::size_t kPathLabelsMax = 2'000'000;
constexpr std::size_t kComparisonsMax = 2'000'000'000;
constexpr std::array kPathMetrics{kPathDelay, kPathHops, kPathRisk, kPathPrice};

template <typename T>
using MinQueue = std::priority_queue<T, std::vector<T>, std::greater<>>;

class PathSearch {
 public:
  PathSearch(const Cluster& cluster, const PathQuestion& question)
      : cluster_(cluster), question_(question), leaving_(cluster.nodes.size()), entering_(cluster.nodes.size()) {
    for (const Arc& arc : arcs_of(cluster))
      if (arc.bytes_per_s >= question.bytes_per_s) {
        leaving_[arc.from].push_back(arc);
        entering_[arc.to].push_back(arc);
      }
    for (const PathMetric metric : kPathMetrics) find_remaining(metric);
  }

  Result<ConstrainedPath> run(const CancelToken& cancel) {
    if (std::isinf(remaining_[kPathHops][question_.from]))
      return none(question_.bytes_per_s > 0 ? "has a bandwidth of " + format_bandwidth(question_.bytes_per_s) : "exists");
    std::vector<std::string> limited;
    for (const PathMetric metric : kPathMetrics) {
      if (!question_.limits[metric]) continue;
      limited.push_back(fmt::format("{} {}", kPathMetricNames[metric], format_path_metric(metric, *question_.limits[metric])));
      if (const double least = remaining_[metric][question_.from]; breaks(metric, least))
        return none(fmt::format("keeps to the limit {}: the best has {}", limited.back(), format_path_metric(metric, least)));
    }
    std::vector<std::vector<PathSums>> settled(cluster_.nodes.size());
    for (add({.node = question_.from}); !queue_.empty();) {
      if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (labels_.size() > kPathLabelsMax || comparisons_ > kComparisonsMax)
        return Error{ErrorCode::kOverloaded, "too many paths are about equally good: tighten or remove a limit"};
      const std::size_t index = queue_.top().second;
      queue_.pop();
      const PathLabel label = labels_[index];
      if (label.node == question_.to) return path_to(index);
      if (is_dominated(label.sums, settled[label.node])) continue;
      settled[label.node].push_back(label.sums);
      for (const Arc& arc : leaving_[label.node]) {
        PathLabel next{.node = arc.to, .before = index, .bytes_per_s = std::min(label.bytes_per_s, arc.bytes_per_s)};
        for (const PathMetric metric : kPathMetrics) next.sums[metric] = label.sums[metric] + sums_of(arc)[metric];
        if (!is_dominated(next.sums, settled[arc.to])) add(next);
      }
    }
    return none(fmt::format("keeps to these limits together: {}", fmt::join(limited, ", ")));
  }

 private:
  struct PathLabel {
    std::size_t node = 0;
    std::size_t before = 0;
    double bytes_per_s = HUGE_VAL;
    PathSums sums{};
  };

  Error none(std::string_view why) const {
    return {ErrorCode::kInfeasible, fmt::format("no path from '{}' to '{}' {}", cluster_.nodes[question_.from].name,
                                                cluster_.nodes[question_.to].name, why)};
  }
  PathSums sums_of(const Arc& arc) const {
    return {arc.delay_ms, 1, arc.risk - (arc.to == question_.to ? 0 : std::log(cluster_.nodes[arc.to].availability)), arc.price};
  }
  bool breaks(PathMetric metric, double value) const {
    return question_.limits[metric] && value > *question_.limits[metric] * (1 + 1e-9);
  }

  // Dijkstra from the end: the least of the metric that each node still has before it.
  void find_remaining(PathMetric metric) {
    std::vector<double>& least = remaining_[metric];
    least.assign(cluster_.nodes.size(), HUGE_VAL);
    MinQueue<std::pair<double, std::size_t>> queue;
    for (queue.emplace(0, question_.to); !queue.empty();) {
      const auto [sum, node] = queue.top();
      queue.pop();
      if (std::isfinite(least[node])) continue;
      least[node] = sum;
      for (const Arc& arc : entering_[node]) queue.emplace(sum + sums_of(arc)[metric], arc.from);
    }
  }

  void add(const PathLabel& label) {
    const auto at_least = [&](PathMetric metric) { return label.sums[metric] + remaining_[metric][label.node]; };
    if (std::isinf(at_least(kPathHops)) ||
        std::ranges::any_of(kPathMetrics, [&](PathMetric metric) { return breaks(metric, at_least(metric)); }))
      return;
    queue_.emplace(std::pair(at_least(question_.objective), at_least(kPathDelay)), labels_.size());
    labels_.push_back(label);
  }

  bool is_dominated(const PathSums& sums, const std::vector<PathSums>& others) {
    comparisons_ += others.size();
    return std::ranges::any_of(others, [&](const PathSums& other) {
      return std::ranges::all_of(kPathMetrics, [&](PathMetric metric) {
        return (metric != question_.objective && !question_.limits[metric]) || other[metric] <= sums[metric];
      });
    });
  }

  ConstrainedPath path_to(std::size_t index) const {
    ConstrainedPath path{.nodes = {labels_[index].node}, .sums = labels_[index].sums, .bytes_per_s = labels_[index].bytes_per_s};
    for (; index != 0; index = labels_[index].before) path.nodes.push_back(labels_[labels_[index].before].node);
    std::ranges::reverse(path.nodes);
    return path;
  }

  const Cluster& cluster_;
  const PathQuestion& question_;
  std::vector<std::vector<Arc>> leaving_, entering_;
  std::array<std::vector<double>, kPathMetricCount> remaining_;
  std::vector<PathLabel> labels_;
  MinQueue<std::pair<std::pair<double, double>, std::size_t>> queue_;
  std::size_t comparisons_ = 0;
};

}  // namespace

std::string format_path_metric(PathMetric metric, double value) {
  if (metric == kPathDelay) return format_millis(Millis(value));
  return fmt::format("{:.6g}{}", metric == kPathRisk ? std::exp(-value) : value, metric == kPathPrice ? "/GB" : "");
}

Status parse_path_limit(std::string_view text, PathQuestion& question) {
  const std::size_t equals = text.find('=');
  const std::string_view name = text.substr(0, equals), value = equals == std::string_view::npos ? "" : text.substr(equals + 1);
  const auto metric = static_cast<PathMetric>(std::ranges::find(kPathMetricNames, name) - kPathMetricNames.begin());
  if (value.empty() || (metric == kPathMetricCount && name != "bandwidth"))
    return Error{ErrorCode::kInvalidArgument, fmt::format("--limit: expected NAME=VALUE with {} or bandwidth, found '{}'",
                                                          fmt::join(kPathMetricNames, ", "), printable(text))};
  TIDELINE_TRY(const YamlNode root, parse_yaml(fmt::format("{}: {}", name, value), "--limit"));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode node = map.required(name);
  if (metric == kPathMetricCount) {
    TIDELINE_TRY(question.bytes_per_s, node.bandwidth_bytes_per_s());
  } else if (metric == kPathDelay) {
    TIDELINE_TRY(const Millis delay, node.duration_or(Millis(0)));
    question.limits[metric] = delay.count();
  } else {
    TIDELINE_TRY(const double number, node.number());
    if (number < 0 || (metric == kPathRisk && (number == 0 || number > 1)))
      return node.error(metric == kPathRisk ? "expected a number above 0 and at most 1" : "expected 0 or more");
    question.limits[metric] = metric == kPathRisk ? -std::log(number) : number;
  }
  return map.finish();
}

Result<ConstrainedPath> find_path(const Cluster& cluster, const PathQuestion& question, const CancelToken& cancel) {
  return PathSearch(cluster, question).run(cancel);
}

}  // namespace tideline::placement
