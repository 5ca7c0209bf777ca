#include "control/coordinator/route_terms.h"

#include <algorithm>

#include "control/tasks/video_levels.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_budget.h"

namespace tideline::fleet {

dispatch::RouteTerms terms_of(const Fleet& site, const FleetProfiles& profiles, const Estimate& alone, std::size_t gateway) {
  dispatch::RouteTerms terms{.latency = alone.latency, .workers = workers_of(site, profiles, gateway)};
  if (alone.takes_all_cores) terms.cores = CoreUse::kAll;
  if (!alone.hops.empty()) {
    terms.link = dispatch::link_lane(alone.hops.back().from, alone.hops.back().to);
    terms.link_time = alone.hops.back().forward;
  }
  for (const StageEstimate& stage : alone.stages) {
    const std::size_t node = node_index(site.cluster, stage.node);
    if (stage.has_segment && has_power_budget(site, node)) terms.cores = CoreUse::kOne;
    if (node == gateway)
      terms.engine_time += stage.compute;
    else
      terms.link_time = std::max(terms.link_time, stage.compute / (alone.takes_all_cores ? 1 : workers_of(site, profiles, node)));
  }
  if (terms.engine_time > Millis(0)) terms.engine = site.cluster.nodes[gateway].name;
  return terms;
}

void release_uplink(NodeShares& shares, const std::string& gateway) {
  const auto share = shares.find(gateway);
  if (share == shares.end()) return;
  share->second.link_bytes_per_s = share->second.link_total_bytes_per_s = 0;
  if (share->second.compute_ppm == 0) shares.erase(share);
}

dispatch::Contract contract_of(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task, std::size_t source,
                               double rate_share) {
  const auto adds_noise = [](const Profile* profile) { return profile != nullptr && profile->noise_cut > 0; };
  return {.priority = task.priority,
          .guaranteed_hz = rate_share * task.rate_hz * task.sources[source].share,
          .deadline = task.deadline,
          // A result that stays on another node must be stored once.
          .may_duplicate =
              site.cluster.result_to == ResultTo::kSource.place && std::ranges::none_of(profiles.of_task(task), adds_noise),
          .group = equality_key(site, task, task.rate_hz),
          .video = video_levels(task.lossy, task.max_loss ? allowed_loss(site, task) : 0)};
}

}  // namespace tideline::fleet
