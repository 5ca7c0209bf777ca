#include "planning/explain/cut_costs.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "planning/explain/plan_figures.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

constexpr std::size_t kCutBarsMax = 8;

// Keeps the plan's own cut, and gives forbidden ones at most a quarter of the places. Returns how many are gone.
std::size_t keep_fastest(std::vector<CutCost>& costs, std::size_t most) {
  if (costs.size() <= most) return 0;
  std::ranges::stable_sort(costs, {}, [](const CutCost& cost) { return std::pair(!cost.is_chosen, cost.estimate.latency); });
  std::vector<CutCost> kept;
  std::size_t forbidden = 0;
  for (CutCost& cost : costs)
    if (kept.size() < most && (cost.ruled_out.empty() || ++forbidden <= most / 4)) kept.push_back(std::move(cost));
  std::ranges::sort(kept, {}, &CutCost::after);
  costs.swap(kept);
  return kept.size() - costs.size();
}

MovedCut moved_cut(const PlanRequest& request, const Profile& profile, const Plan& plan, std::size_t segment) {
  const PlanSegment& before = plan.segments[segment];
  const PlanSegment& behind = plan.segments[segment + 1];
  const Millis own = estimate(request.cost, plan)->latency;
  MovedCut moved{.from = before.node, .to = behind.node};
  for (std::uint32_t after = before.first_block; after < behind.last_block; ++after) {
    Plan other = plan;
    other.segments[segment].last_block = after;
    other.segments[segment + 1].first_block = after + 1;
    auto judged = estimate(request.cost, other);
    if (!judged) continue;
    // The error of a codec is measured only where the cut could win, so an unknown one does not forbid a slower cut.
    const bool is_unmeasured = !std::isfinite(judged->output_error);
    PlanRequest known = request;
    if (is_unmeasured) known.question.tolerance.reset();
    const auto limited = given_candidate(known, other);
    std::string ruled_out = limited ? limited->ruled_out : judged->infeasible;
    if (ruled_out.empty() && is_unmeasured && request.question.tolerance && judged->latency < own)
      ruled_out = "the codec's error is unknown";
    moved.costs.push_back({.after = after,
                           .block_name = profile.blocks[after].name,
                           .bytes = profile.cuts[after + 1].bytes,
                           .estimate = std::move(*judged),
                           .is_chosen = after == before.last_block,
                           .ruled_out = std::move(ruled_out)});
  }
  moved.left_out = keep_fastest(moved.costs, kCutsShown);
  return moved;
}

}  // namespace

Result<std::vector<MovedCut>> cut_costs(const PlanRequest& request, const Plan& plan) {
  const CostInput& cost = request.cost;
  TIDELINE_CHECK_OK(estimate(cost, plan));
  Profile profile = variant_or_own(*cost.profiles[0], plan.variant);
  if (plan.exit && !profile.exit) {
    TIDELINE_TRY(profile, at_exit(*cost.profiles[0], *plan.exit));
  }
  std::vector<MovedCut> cuts;
  for (std::size_t i = 0; i + 1 < plan.segments.size(); ++i) cuts.push_back(moved_cut(request, profile, plan, i));
  return cuts;
}

report::BarsFigure cuts_chart(const Cluster& cluster, const MovedCut& cut, const std::optional<BarOf>& winner) {
  std::vector<CutCost> costs = cut.costs;
  keep_fastest(costs, kCutBarsMax);
  std::vector<BarOf> bars;
  if (winner) bars.push_back(*winner);
  for (const CutCost& one : costs)
    bars.push_back({fmt::format("after {} ({})", one.block_name, format_bytes(one.bytes)), time_shares(cluster, one.estimate),
                    one.ruled_out, one.is_chosen && !winner});
  report::BarsFigure chart = bars_figure(Objective::kLatency, std::move(bars));
  chart.title = fmt::format("The fastest cuts between {} and {}", cut.from, cut.to);
  chart.subtitle = "predicted latency; * is the chosen plan";
  chart.height = 0;
  return chart;
}

report::Table cuts_table(const MovedCut& cut) {
  report::Table table({{"", "mark", report::Table::kLeft},
                       {"cut after", "name", report::Table::kLeft},
                       {"bytes at the cut", "bytes"},
                       {"latency", "latency_ms"},
                       {"compute", "compute_ms"},
                       {"transfer", "transfer_ms"},
                       {"", "not_possible", report::Table::kLeft}});
  const auto time = [](Millis value) { return report::Table::Cell(format_millis(value), value.count()); };
  for (const CutCost& one : cut.costs)
    table.add({one.is_chosen ? "*" : "",
               one.block_name,
               {format_bytes(one.bytes), static_cast<double>(one.bytes)},
               time(one.estimate.latency),
               time(one.estimate.compute),
               time(one.estimate.transfer),
               one.ruled_out.empty() ? "" : "not possible: " + one.ruled_out});
  if (cut.left_out > 0) table.add_note(fmt::format("{} slower or forbidden cuts are not shown", cut.left_out));
  return table;
}

}  // namespace tideline
