#include "planning/choose/correction.h"

#include <algorithm>
#include <memory>
#include <vector>

#include <fmt/format.h>

#include "planning/choose/layer_text.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
Result<std::optional<Correction>> correct(const PlanRequest& request, std::span<const HostFactor> hosts, const Plan& plan) {
  PlanRequest now = request;
  const Cluster& cluster = *request.cost.cluster;
  std::vector<std::unique_ptr<Profile>> corrected;
  for (const HostFactor& host : hosts)
    for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
      if (cluster.nodes[node].name != host.node) continue;
      corrected.push_back(std::make_unique<Profile>(scaled(*now.cost.profiles[node], host.factor)));
      now.cost.profiles[node] = corrected.back().get();
    }
  TIDELINE_TRY(PlanResult best, run_planner(now, "auto"));
  TIDELINE_TRY(const Estimate same, estimate(now.cost, plan));
  if (best.plan.route == plan.route && best.plan.segments == plan.segments && best.plan.exit == plan.exit &&
      best.plan.variant == plan.variant && best.plan.codecs == plan.codecs)
    return std::optional<Correction>();
  const Objective objective = request.question.objective;
  const Values before = values_of(same);
  const Values after = values_of(best.estimate);
  const double gain = cost_of(objective, before) - cost_of(objective, after);
  if (gain <= 0 && keeps_limits(request.question, before)) return std::optional<Correction>();
  Profile blocks = variant_or_own(*now.cost.profiles[0], best.plan.variant);
  if (best.plan.exit && !blocks.exit) {
    TIDELINE_TRY(blocks, at_exit(blocks, *best.plan.exit));
  }
  std::string label = plan_label(cluster, blocks, best.plan);
  return std::optional(Correction{
      .plan = std::move(best.plan),
      .latency = best.estimate.latency,
      .as_it_is = same.latency,
      .gain = fmt::format("{} instead of {}", format_value(objective, after.of(objective)),
                          format_value(objective, before.of(objective))),
      .label = std::move(label),
  });
}

std::string describe(const Correction& correction) {
  return fmt::format("with the measured times, a better plan is {}: {}", correction.label, correction.gain);
}

}  // namespace tideline
