#include "runtime/adapt/ranked_plans.h"

#include <algorithm>
#include <cmath>

namespace tideline::adapt {

void RankedPlans::add(Plan plan, std::string name, std::optional<Estimate> predicted) {
  std::vector<std::uint32_t> links;
  // A move to the previous caller goes back over the link that it came by.
  std::vector<NodeId> callers;
  for (const std::string& visited : plan.route) {
    const auto node = static_cast<NodeId>(node_index(cluster_, visited));
    if (callers.size() > 1 && callers[callers.size() - 2] == node) {
      callers.pop_back();
      continue;
    }
    for (std::uint32_t i = 0; i < cluster_.links.size() && !callers.empty(); ++i)
      if (cluster_.links[i].from == callers.back() && cluster_.links[i].to == node && std::ranges::count(links, i) == 0)
        links.push_back(i);
    callers.push_back(node);
  }
  std::ranges::sort(links);
  entries_.push_back({std::move(plan), std::move(name), std::move(predicted), std::move(links)});
}

std::vector<PlanId> RankedPlans::propose(const Conditions& conditions) {
  std::vector<PlanId> usable;
  for (PlanId plan = 0; plan < entries_.size(); ++plan)
    if (outlook(plan, conditions)) usable.push_back(plan);
  return usable;
}

std::optional<Outlook> RankedPlans::outlook(PlanId plan, const Conditions& conditions) {
  const Entry& entry = known(plan);
  if (!std::ranges::all_of(entry.links, [&](std::uint32_t link) { return conditions.links[link].is_up; })) return std::nullopt;
  return Outlook{
      .cost = std::exp2(plan), .latency = entry.predicted ? entry.predicted->latency : Millis(0), .links = entry.links};
}

}  // namespace tideline::adapt
