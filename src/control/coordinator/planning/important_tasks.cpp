#include "control/coordinator/planning/important_tasks.h"

#include <algorithm>
#include <functional>

#include "control/coordinator/profile_refiner.h"
#include "planning/fleet/admission_state.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The tasks that may use the link's gateway, by falling priority and without those of the lowest.
std::vector<std::size_t> important_users_of(const Fleet& site, const SiteResource& link) {
  std::vector<std::size_t> users;
  for (std::size_t j = 0; j < site.tasks.size(); ++j)
    if (!site.tasks[j].tiled && is_on_a_path(site, site.tasks[j], link.from)) users.push_back(j);
  if (users.empty()) return users;
  const auto priority_of = [&](std::size_t j) { return site.tasks[j].priority; };
  std::ranges::stable_sort(users, std::greater<>(), priority_of);
  users.erase(std::ranges::find(users, priority_of(users.back()), priority_of), users.end());
  return users;
}

}  // namespace

void keep_important_tasks_local(Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                                const std::vector<TaskHistory>& history, const FleetPlanOptions& options) {
  if (std::ranges::adjacent_find(site.tasks, std::not_equal_to<>(), &FleetTask::priority) == site.tasks.end()) return;
  for (const Link& uplink : site.cluster.links) {
    const SiteResource link = ends_of(uplink);
    const bool is_slow = outage.slow.contains(link) || outage.slow.contains(SiteResource::engine(link.to));
    if (!is_slow || site.cluster.nodes[link.to].tier != Tier::kCloud) continue;
    const std::vector<std::size_t> users = important_users_of(site, link);
    if (users.empty()) continue;
    Fleet alone = site;
    alone.tasks.clear();
    for (const std::size_t j : users) {
      FleetTask& task = alone.tasks.emplace_back(with_variant(site, site.tasks[j], ""));
      task.rate_hz = history[j].full_rate_hz;
      (void)avoid_node(site, task, link.to);
    }
    AdmissionState admission(alone, profiles, options);
    Placement placement(users.size());
    // Tasks of one priority stay equal: all of them avoid the server, or none.
    for (std::size_t i = 0, decided = 0; i < users.size(); ++i) {
      if (const auto outcome = admission.admit(placement, i, {.may_tile = false}); !outcome || !outcome->is_admitted) break;
      if (i + 1 < users.size() && alone.tasks[i + 1].priority == alone.tasks[i].priority) continue;
      for (; decided <= i; ++decided) site.tasks[users[decided]].avoided = alone.tasks[decided].avoided;
    }
  }
}

}  // namespace tideline::fleet
