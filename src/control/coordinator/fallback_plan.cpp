#include "control/coordinator/fallback_plan.h"

#include <algorithm>

#include "core/codec/video.h"
#include "planning/cost/cost.h"

namespace tideline::fleet {

std::optional<Plan> fallback_plan(const Plan& plan, const FleetTask& task, const Cluster& cluster,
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
  fallback.segments = {{.at = at, .node = plan.route[at], .first_block = 0, .last_block = plan.segments.back().last_block}};

  CostInput input{.cluster = &cluster, .profiles = profiles.of_task(task)};
  const Profile* const profile = input.profiles[node_index(cluster, plan.route[at])];
  if (profile == nullptr || cluster.nodes[node_index(cluster, plan.route[at])].tier == Tier::kDevice) return std::nullopt;
  // The others only forward.
  std::replace(input.profiles.begin(), input.profiles.end(), static_cast<const Profile*>(nullptr), profile);
  const Result<Estimate> alone = estimate(input, fallback);
  if (!alone || !alone->infeasible.empty() || alone->latency > task.deadline) return std::nullopt;
  return fallback;
}

}  // namespace tideline::fleet
