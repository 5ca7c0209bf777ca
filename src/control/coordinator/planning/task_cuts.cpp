#include "control/coordinator/planning/task_cuts.h"

#include <algorithm>

#include "control/coordinator/fallback_plan.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "runtime/adapt/route_cuts.h"

namespace tideline::fleet {
namespace {

// Another task may have to wait for a whole run or transfer, which must take no more than this share of its deadline.
constexpr double kBlockingShare = 0.2;

// Of all routes through a gateway.
struct GatewayUse {
  int routes = 0;
  double cores = 0;
  double mbit_s = 0;
  Millis deadline = Millis::max();  // the shortest
};

GatewayUse use_of_gateway(const Fleet& fleet, const FleetPlan& plan, std::size_t gateway) {
  GatewayUse use;
  for (std::size_t i = 0; i < plan.tasks.size(); ++i) {
    const FleetTaskPlan& task = plan.tasks[i];
    for (std::size_t r = 0; task.admitted && r < task.routes.size(); ++r) {
      if (task.routes[r].gateway != gateway) continue;
      ++use.routes;
      use.cores += task.shares[r].cores;
      use.mbit_s += task.shares[r].mbit_s;
      use.deadline = std::min(use.deadline, fleet.tasks[i].deadline);
    }
  }
  return use;
}

// Whether half of its speed would be too little, and other gateways use it too.
bool is_well_filled(const FleetPlan& plan, const TaskRoute& own, int workers) {
  double cores = 0;
  bool is_shared = false;
  for (const FleetTaskPlan& task : plan.tasks)
    for (std::size_t r = 0; task.admitted && r < task.routes.size(); ++r) {
      if (task.routes[r].server != own.server) continue;
      cores += task.shares[r].server_cores;
      is_shared = is_shared || task.routes[r].gateway != own.gateway;
    }
  return is_shared && 2 * cores > workers;
}

bool keeps_its_cut(const Fleet& site, const FleetTask& task, const TaskRoute& route) {
  return route.gateway == route.server || task.node || task.max_loss || has_power_budget(site, route.gateway) ||
         has_power_budget(site, route.server);
}

}  // namespace

dispatch::RouteCuts task_cuts(const Fleet& site, const FleetProfiles& profiles, const Fleet& fleet, const FleetPlan& plan,
                              std::size_t index, const TaskRoute& route, const Chain& chain) {
  const FleetTask& task = fleet.tasks[index];
  if (keeps_its_cut(site, task, route)) return {};
  const Plan planned = plan_of(site, profiles, task, route);
  const std::vector<std::uint32_t> candidates = other_cuts(chain, *profiles.of_task(task)[route.server], planned, site.cluster,
                                                           kept_blocks(profiles, task), task.allowed_cuts);
  if (candidates.empty() || !has_spare_memory(fleet, profiles, route.gateway)) return {};
  const Result<Estimate> alone = estimate_alone(site, profiles, task, route);
  if (!alone || alone->takes_all_cores) return {};
  dispatch::RouteCuts cuts{.gateway = site.cluster.nodes[route.gateway].name,
                           .server = site.cluster.nodes[route.server].name,
                           .workers = workers_of(site, profiles, route.gateway),
                           .planned = adapt::cut_terms(planned, *alone)};
  const GatewayUse use = use_of_gateway(fleet, plan, route.gateway);
  // Beside other tasks, an installation would take their part of the gateway.
  cuts.installs_ahead = use.routes <= cuts.workers && is_well_filled(plan, route, workers_of(site, profiles, route.server));
  const Link& uplink = fleet.cluster.links[link_between(fleet.cluster, route.gateway, route.server)];
  const Millis period(1e3 / rate_on(task, plan.tasks[index].routes, route));
  // `idle`: the units of the resource that nobody has reserved.
  const auto spares_others = [&](Millis more, int units, double idle) {
    const bool may_block = use.routes > units && more > kBlockingShare * use.deadline;
    return use.routes == 1 || more <= Millis(0) || (!may_block && more / period <= idle / use.routes);
  };
  for (const std::uint32_t blocks : candidates) {
    TaskPlacement moved = plan.tasks[index].routes;
    TaskRoute& other = *std::ranges::find(moved, route);
    other.blocks = blocks;
    if (!is_valid(site, profiles, task, moved)) continue;
    const Result<Estimate> predicted = estimate_alone(site, profiles, task, other);
    if (!predicted || predicted->takes_all_cores) continue;
    const dispatch::CutTerms cut = adapt::cut_terms(plan_of(site, profiles, task, other), *predicted);
    if (spares_others(cut.gateway_time - cuts.planned.gateway_time, cuts.workers, cuts.workers - use.cores) &&
        spares_others(cut.link_time - cuts.planned.link_time, 1, 1 - use.mbit_s * 1e6 / 8 / uplink.bytes_per_s))
      cuts.others.push_back(cut);
  }
  return cuts;
}

}  // namespace tideline::fleet
