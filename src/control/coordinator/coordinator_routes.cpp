// The routes that a plan gives a task: those that it has reserved, and the standbys that the dispatcher may use beside them.
#include <algorithm>
#include <utility>

#include "control/coordinator/coordinator.h"
#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/route_terms.h"
#include "core/base/log.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

using SourcePlan = TaskRunner::SourcePlan;

// Of a gateway, for the tasks that run there while their models are uploaded. The uploads cost it some time too.
constexpr double kLocalLoad = 0.85;

Cluster seen_from(Cluster cluster, std::size_t source) {
  cluster.source = static_cast<NodeId>(source);
  return cluster;
}

SourcePlan standby_of(const SourcePlan& planned, Standby standby) {
  return {.plan = std::move(standby.plan),
          .shares = {},
          .source = planned.source,
          .path = {planned.path.source, planned.path.gateway, planned.path.gateway},
          .terms = std::move(standby.terms)};
}

bool has_way_to(const std::vector<SourcePlan>& ways, std::size_t source, std::size_t server) {
  return std::ranges::any_of(ways, [&](const SourcePlan& way) { return way.source == source && way.path.server == server; });
}

}  // namespace

bool Coordinator::is_dispatched(const Task& task) const { return !setup_.trial && task.task.devices.empty(); }

bool Coordinator::crosses_power_budget(const SourcePlan& way) const {
  return std::ranges::any_of(way.path.nodes(), [&](std::size_t node) { return has_power_budget(setup_.fleet, node); });
}

Coordinator::Place Coordinator::routed_place(const Task& task, const Reachable& now, const FleetPlan& plan, std::size_t index,
                                             std::shared_ptr<const Cluster> cluster) {
  const FleetTask& asked = now.fleet.tasks[index];
  const TaskPlacement& routes = plan.tasks[index].routes;
  Place place{.ways = {}, .nodes = {}, .cluster = std::move(cluster)};
  for (const TaskRoute& route : routes) {
    SourcePlan way{.plan = plan_of(now.fleet, setup_.profiles, asked, route),
                   .shares = shares_of(now.fleet, setup_.profiles, plan, index, place.ways.size()),
                   .source = route.source,
                   .path = {asked.sources[route.source].node, route.gateway, route.server}};
    if (is_dispatched(task)) {
      if (const auto alone = estimate_alone(now.fleet, setup_.profiles, asked, route))
        way.terms = terms_of(now.fleet, setup_.profiles, *alone, route.gateway);
      if (!task.task.frames.is_on_node()) release_uplink(way.shares, now.fleet.cluster.nodes[route.gateway].name);
      if (crosses_power_budget(way) && (task.rate_share < 1 || replicas_of(routes, route.source) > 1))
        way.terms.rate_max_hz = rate_on(asked, routes, route);
    }
    way.terms.share = route.turns;
    std::ranges::copy(way.path.nodes(), std::back_inserter(place.nodes));
    // After a failure it may be a path that was not among the first.
    if (const Status watched = watch_path(way.path.source, route.gateway, route.server); !watched)
      log(LogLevel::kWarning, watched.error().message);
    place.ways.push_back(std::move(way));
  }
  // A node that reads the camera gets its standby and its uplink from NodeCameras, which knows what that node supports.
  if (!is_dispatched(task) || task.task.frames.is_on_node() || now.fleet.cluster.result_to != ResultTo::kSource.place)
    return place;
  for (const SourcePlan& way : std::vector(place.ways)) {
    // The source would send the frames that its budget holds back.
    if (way.terms.rate_max_hz > 0 && has_power_budget(setup_.fleet, way.path.source)) continue;
    if (has_way_to(place.ways, way.source, way.path.gateway) || !has_spare_memory(now.fleet, setup_.profiles, way.path.gateway))
      continue;
    if (auto standby = fallback_plan(way.plan, now.fleet, asked, seen_from(now.fleet.cluster, way.path.source), setup_.profiles))
      place.ways.push_back(standby_of(way, std::move(*standby)));
  }
  return place;
}

void Coordinator::keep_routes_as_standbys(const Task& task, Place& place) const {
  if (!is_dispatched(task) || !task.runner || task.is_lost || place.cluster->result_to != ResultTo::kSource.place) return;
  const Outage& basis = controller_->basis();
  // A node's stream has two plans, and the second one of a route to a server is the gateway alone.
  const auto has_two_plans = [&](std::size_t source) {
    return task.task.frames.is_on_node() &&
           std::ranges::any_of(place.ways, [&](const SourcePlan& way) { return way.source == source && way.is_offloaded(); });
  };
  for (SourcePlan way : task.runner_ways) {
    const TaskRunner::Path& path = way.path;
    const bool is_down = crosses_outage(path.nodes()) || basis.nodes.contains(path.server) ||
                         link_between(*place.cluster, path.gateway, path.server) == SitePath::kNoLink;
    if (!way.is_offloaded() || is_down || crosses_power_budget(way) || has_way_to(place.ways, way.source, path.server)) continue;
    if (has_two_plans(way.source) || task.is_withdrawn(way.plan)) continue;
    way.shares.clear();
    way.terms.share = 0;
    std::ranges::copy(path.nodes(), std::back_inserter(place.nodes));
    place.ways.push_back(std::move(way));
  }
}

void Coordinator::set_contracts(const Task& task, double rate_share, Place& place) const {
  for (SourcePlan& way : place.ways) {
    way.rate_share = rate_share;
    way.contract = is_dispatched(task) ? contract_of(setup_.fleet, setup_.profiles, task.task, way.source, rate_share)
                                       : dispatch::Contract{.may_duplicate = false};
    // Tiles and private inference have no lanes that could show spare capacity.
    const bool is_limited = task.plan.tiled || crosses_power_budget(way);
    if (is_limited && rate_share < 1 && way.terms.rate_max_hz <= 0) way.terms.rate_max_hz = way.contract.guaranteed_hz;
  }
}

std::optional<Coordinator::Place> Coordinator::local_place(const Task& task) const {
  if (task.plan.tiled || !task.task.devices.empty()) return std::nullopt;
  const Fleet site = without(*site_, controller_->basis());
  Place local{.ways = {}, .nodes = {}, .cluster = task.place->cluster};
  double rate_share = task.rate_share;
  for (const SourcePlan& planned : task.place->ways) {
    if (std::ranges::count(local.ways, planned.source, &SourcePlan::source) > 0) continue;
    const auto is_own = [&](const SourcePlan& way) { return way.source == planned.source && !way.is_offloaded(); };
    if (const auto own = std::ranges::find_if(task.place->ways, is_own); own != task.place->ways.end()) {
      local.ways.push_back(*own);
    } else if (auto alone = gateway_plan(planned.plan, site, as_placed(task), seen_from(site.cluster, planned.path.source),
                                         setup_.profiles)) {
      local.ways.push_back(standby_of(planned, std::move(*alone)));
    } else {
      return std::nullopt;
    }
    const SourcePlan& way = local.ways.back();
    std::ranges::copy(way.path.nodes(), std::back_inserter(local.nodes));
    const auto shares_gateway = [&](const auto& other) {
      return other->place && std::ranges::count(other->plan.routes, way.path.gateway, &TaskRoute::gateway) > 0;
    };
    const double cores = task.task.rate_hz * task.task.sources[way.source].share * way.terms.engine_time.count() / 1e3;
    const auto neighbours = static_cast<double>(std::max<std::ptrdiff_t>(1, std::ranges::count_if(tasks_, shares_gateway)));
    if (can_lower_rate(task.task, setup_.fleet) && cores > 0)
      rate_share = std::min(rate_share, kLocalLoad * way.terms.workers / neighbours / cores);
  }
  set_contracts(task, rate_share, local);
  return local;
}

}  // namespace tideline::fleet
