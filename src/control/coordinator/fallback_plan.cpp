#include "control/coordinator/fallback_plan.h"

#include <algorithm>

#include "core/codec/video.h"
#include "planning/cost/cost.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {

std::optional<Plan> fallback_plan(const Plan& plan, const Fleet& site, FleetTask task, const Cluster& cluster,
                                  const FleetProfiles& profiles) {
  const auto is_video_hop = [](const std::string& codec) { return codec == name_of(kVideo) || codec == name_of(kKeyFrames); };
  if (task.node || plan.route.size() < 3 || plan.tiling || task.node || std::ranges::any_of(plan.codecs, is_video_hop))
    return std::nullopt;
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
  std::optional<Plan> fastest;
  Millis least = Millis::max();
  for (const std::size_t model : models_of(site, profiles, task)) {
    task.model = model;
    CostInput input{.cluster = &cluster, .profiles = profiles.of_task(task)};
    const Profile* const profile = input.profiles[node];
    if (profile == nullptr) continue;
    // The others only forward.
    std::replace(input.profiles.begin(), input.profiles.end(), static_cast<const Profile*>(nullptr), profile);
    fallback.model_sha256 = profile->model_sha256;
    fallback.chain_sha256 = profile->chain_sha256;
    fallback.segments = {
        {.at = at, .node = plan.route[at], .last_block = static_cast<std::uint32_t>(profile->blocks.size() - 1)}};
    fallback.variant = site.models[model].variant;
    const Result<Estimate> alone = estimate(input, fallback);
    if (!alone || !alone->infeasible.empty() || alone->latency > task.deadline) continue;
    if (rate_hz * alone->compute.count() / 1e3 <= workers_of(site, profiles, node)) return fallback;
    if (alone->compute < least) fastest = fallback;
    least = std::min(least, alone->compute);
  }
  return fastest;
}

}  // namespace tideline::fleet
