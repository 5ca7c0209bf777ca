#include "planning/planner/ties.h"

#include <algorithm>
#include <cmath>
#include <vector>

namespace tideline {
namespace {

double relative_error(const Profile& profile) {
  const double spread = profile.whole > Millis(0) ? profile.whole_spread / profile.whole : 0;
  return std::max(spread, profile.prediction ? profile.prediction->expected_error : 0);
}

// The nodes that either plan computes on, in the order of the cluster.
std::vector<std::size_t> nodes_of(const Cluster& cluster, const Plan& one, const Plan& other) {
  std::vector<std::size_t> nodes;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const auto is_there = [&](const PlanSegment& segment) { return segment.node == cluster.nodes[node].name; };
    if (std::any_of(one.segments.begin(), one.segments.end(), is_there) ||
        std::any_of(other.segments.begin(), other.segments.end(), is_there))
      nodes.push_back(node);
  }
  return nodes;
}

}  // namespace

Status mark_ties(const PlanRequest& request, const PlanResult& chosen, std::span<Candidate> candidates) {
  const Objective objective = request.question.objective;
  Cluster cluster = *request.cost.cluster;
  CostInput cost = request.cost;
  cost.cluster = &cluster;
  const auto difference = [&](const Plan& plan) -> Result<double> {
    TIDELINE_TRY(const Estimate theirs, estimate(cost, plan));
    TIDELINE_TRY(const Estimate ours, estimate(cost, chosen.plan));
    return values_of(theirs).of(objective) - values_of(ours).of(objective);
  };
  const std::string shown = format_value(objective, values_of(chosen.estimate).of(objective));
  for (Candidate& candidate : candidates) {
    candidate.is_tie = false;
    if (!candidate.ruled_out.empty() || !candidate.estimate.infeasible.empty()) continue;
    candidate.is_tie = format_value(objective, values_of(candidate.estimate).of(objective)) == shown;
    if (candidate.is_tie) continue;
    TIDELINE_TRY(const double now, difference(candidate.plan));
    double squares = 0;
    for (const std::size_t node : nodes_of(cluster, chosen.plan, candidate.plan)) {
      const double slowdown = cluster.nodes[node].slowdown;
      cluster.nodes[node].slowdown = slowdown * (1 + relative_error(*cost.profiles[node]));
      const auto then = difference(candidate.plan);
      cluster.nodes[node].slowdown = slowdown;
      if (!then) return then.error();
      squares += (*then - now) * (*then - now);
    }
    candidate.is_tie = std::abs(now) <= std::sqrt(squares);
  }
  return {};
}

}  // namespace tideline
