#include "planning/fleet/all_cores.h"

#include <utility>

#include "planning/cost/node_speeds.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_variants.h"
#include "planning/profile/core_speeds.h"

namespace tideline::fleet {
namespace {

constexpr double kUsefulLoneShare = 0.85;

}  // namespace

Profile as_planned(const Fleet& fleet, std::size_t node, Profile measured) {
  // A budget counts the energy of runs on one core.
  if (has_power_budget(fleet, node)) measured.speeds.reset();
  return under_full_load(with_speeds_of(fleet.cluster.nodes[node], std::move(measured), false));
}

bool may_take_all_cores(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route) {
  const auto gains = [&](std::size_t node) {
    const Profile* const profile = profiles.of[task.model][node];
    return profile != nullptr && profile->speeds && profile->speeds->lone < kUsefulLoneShare;
  };
  // The waits of such requests are bounded only for periodic sources.
  return (gains(route.server) || (route.blocks > 0 && gains(route.gateway))) && fleet.periodic &&
         !has_power_budget(fleet, route.gateway) && !has_power_budget(fleet, route.server);
}

WorkerTimes worker_times(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route) {
  const FleetTask own = on_route(fleet, task, route);
  const auto blocks = static_cast<std::uint32_t>(profiles.of_task(own)[route.server]->blocks.size());
  WorkerTimes times{run_ms(fleet, profiles, own, route.gateway, 0, route.blocks),
                    run_ms(fleet, profiles, own, route.server, route.blocks, blocks)};
  if (!may_take_all_cores(fleet, profiles, task, route)) return times;
  const auto estimated = estimate_alone(fleet, profiles, task, route);
  if (!estimated || !estimated->takes_all_cores) return times;
  for (const StageEstimate& stage : estimated->stages) {
    if (!stage.has_segment) continue;
    const bool is_gateway = stage.first_block < route.blocks;
    (is_gateway ? times.gateway_ms : times.server_ms) =
        stage.compute.count() * workers_of(fleet, profiles, is_gateway ? route.gateway : route.server);
  }
  return times;
}

}  // namespace tideline::fleet
