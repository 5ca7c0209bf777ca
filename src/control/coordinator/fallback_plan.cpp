#include "control/coordinator/fallback_plan.h"

#include <algorithm>
#include <map>

#include "control/coordinator/route_terms.h"
#include "core/platform/memory_ceiling.h"
#include "planning/cluster/monthly_budget.h"
#include "planning/cost/cost.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// `node` computes; the nodes without a profile only forward.
std::optional<Estimate> estimate_on(const Plan& plan, const Cluster& cluster, std::vector<const Profile*> profiles,
                                    std::size_t node) {
  const Profile* const own = profiles[node];
  if (own == nullptr) return std::nullopt;
  std::ranges::replace(profiles, nullptr, own);
  Result<Estimate> predicted = estimate({.cluster = &cluster, .profiles = std::move(profiles)}, plan);
  return predicted ? std::optional(std::move(*predicted)) : std::nullopt;
}

}  // namespace

bool has_spare_memory(const Fleet& site, const FleetProfiles& profiles, std::size_t node) {
  const std::optional<Bytes> limit = site.cluster.nodes[node].memory_bytes;
  if (!limit) return true;
  std::map<std::size_t, Bytes> by_model;
  for (const FleetTask& task : site.tasks)
    for (const std::size_t model : route_models_of(site, profiles, task))
      if (const Profile* const profile = (model == task.model ? profiles.of_task(task) : profiles.of[model])[node])
        by_model[model] = segment_memory_bytes(*profile, 0, static_cast<std::uint32_t>(profile->blocks.size() - 1));
  Bytes sum = 0;
  // Once for the standby, and at most once more for the parts that admitted plans run there.
  for (const auto& [model, bytes] : by_model) sum += 2 * bytes;
  return sum <= usable_memory(*limit);
}

std::optional<Standby> gateway_plan(const Plan& plan, const Fleet& site, FleetTask task, const Cluster& cluster,
                                    const FleetProfiles& profiles) {
  if (task.node || plan.route.size() < 3 || plan.tiling) return std::nullopt;
  // A fleet's route leads out to its last node and returns the same way.
  const auto last = static_cast<std::ptrdiff_t>(plan.route.size() / 2);
  Plan fallback = plan;
  fallback.route.erase(fallback.route.begin() + last, fallback.route.begin() + last + 2);
  if (!plan.codecs.empty()) fallback.codecs.erase(fallback.codecs.begin() + last - 1, fallback.codecs.begin() + last + 1);
  const auto at = static_cast<std::uint32_t>(last - 1);
  const std::size_t node = node_index(cluster, plan.route[at]);
  if (cluster.nodes[node].tier == Tier::kDevice || site.power_budget_w.contains(plan.route[at])) return std::nullopt;
  const auto source = std::ranges::find(task.sources, static_cast<std::size_t>(cluster.source), &FleetSource::node);
  const double rate_hz = task.rate_hz * (source != task.sources.end() ? source->share : 1);
  task = with_variant(site, std::move(task), plan.variant);
  // While a monthly budget holds the link, late results are better than none.
  const Link* const budgeted = budgeted_link(cluster);
  const bool may_be_late = budgeted != nullptr && static_cast<std::size_t>(budgeted->from) == node;
  std::optional<Standby> fastest;
  Millis least = Millis::max();
  for (const std::size_t model : models_of(site, profiles, task)) {
    task.model = model;
    const Profile* const profile = profiles.of_task(task)[node];
    if (profile == nullptr) continue;
    fallback.model_sha256 = profile->model_sha256;
    fallback.chain_sha256 = profile->chain_sha256;
    fallback.segments = {
        {.at = at, .node = plan.route[at], .last_block = static_cast<std::uint32_t>(profile->blocks.size() - 1)}};
    fallback.variant = site.models[model].variant;
    const std::optional<Estimate> alone = estimate_on(fallback, cluster, profiles.of_task(task), node);
    if (!alone || !alone->infeasible.empty() || (alone->latency > task.deadline && !may_be_late)) continue;
    Standby standby{.plan = fallback, .terms = terms_of(site, profiles, *alone, node)};
    standby.terms.share = 0;
    // All options of a budget are within it.
    standby.terms.is_last_resort = fallback.variant != plan.variant && !task.max_loss;
    if (alone->latency <= task.deadline && rate_hz * alone->compute.count() / 1e3 <= workers_of(site, profiles, node))
      return standby;
    if (alone->compute < least) fastest = std::move(standby);
    least = std::min(least, alone->compute);
  }
  return fastest;
}

}  // namespace tideline::fleet
