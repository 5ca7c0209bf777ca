#include "planning/fleet/tile_admission.h"
#include "planning/fleet/task_check.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "planning/choose/tile_offer.h"
#include "planning/cluster/routes.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/readmit.h"
#include "planning/fleet/second_task.h"
#include "planning/fleet/site.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/stealing_admission.h"
#include "planning/plan/tiling.h"

namespace tideline::fleet {
namespace {

// A worker is left to other tasks only if requests could take this much longer without it: tile times are extrapolated.
constexpr double kTileHeadroom = 1.5;
// The share of late requests that a task in tiles may have with random arrivals, of the 1 % that is promised.
constexpr double kTiledLateShare = 0.004;

std::optional<std::size_t> link_index(const Cluster& cluster, const SiteResource& link) {
  const std::size_t index = link_between(cluster, link.from, link.to);
  return index == SitePath::kNoLink ? std::nullopt : std::optional(index);
}

std::vector<SiteResource> resources_along(std::size_t source, const TileRoute& route) {
  std::vector<SiteResource> resources{SiteResource::engine(route.node), {route.via, route.node}};
  if (route.via != source) resources.push_back({source, route.via});
  return resources;
}

bool has_reach(const Profile* profile) {
  return profile != nullptr && std::any_of(profile->blocks.begin(), profile->blocks.end(),
                                           [](const BlockProfile& block) { return !block.reach.empty(); });
}

bool has_dense_layer(const Profile* profile) {
  return profile != nullptr &&
         std::ranges::any_of(profile->blocks, [](const BlockProfile& block) { return block.dense.has_value(); });
}

class TileSearch {
 public:
  TileSearch(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, TileConstraints how, TileDelivery delivery,
             Millis crop_time)
      : fleet_(fleet),
        profiles_(profiles),
        task_(task),
        source_(task.sources.front().node),
        how_(std::move(how)),
        delivery_(std::move(delivery)),
        crop_time_(crop_time) {}

  Result<TiledPlacement> run(const SiteUse& use, const std::vector<std::string>& workers) const {
    if (std::string conflict = conflict_with(fleet_, task_, Feature::kTiles); !conflict.empty())
      return refusal(std::move(conflict));
    if (std::string conflict = budget_conflict(fleet_, task_, true); !conflict.empty()) return refusal(std::move(conflict));
    if (how_.neurons && !has_dense_layer(profiles_.of_task(task_)[source_]))
      return refusal(
          fmt::format("model '{}' has no profile for '{}' with fully connected layers that can be divided; if that "
                      "profile was made before 0.7.0, delete it and profile again",
                      fleet_.models[task_.model].name, name_of(source_)));
    if ((how_.is_strips || !how_.neurons) && !has_reach(profiles_.of_task(task_)[source_]))
      return refusal(fmt::format("model '{}' has no profile for '{}' with blocks that can be tiled",
                                 fleet_.models[task_.model].name, name_of(source_)));
    if (task_.stealing) return find_shared_tiles(fleet_, profiles_, task_, use);
    if (const auto engine = SiteResource::engine(source_); !use.is_free(engine))
      return refusal(fmt::format("tiles need their source for themselves, and {}", use.user_of(engine)));
    for (const SiteResource& link : delivery_.links)
      if (!use.is_free(link)) return refusal("its results go to `result_to`, and " + use.user_of(link));
    std::string busy;
    std::vector<TileRoute> routes = tile_routes(fleet_, profiles_, task_);
    std::erase_if(routes, [&](const TileRoute& route) {
      if (!workers.empty() && std::find(workers.begin(), workers.end(), name_of(route.node)) == workers.end()) return true;
      for (const SiteResource& resource : resources_along(source_, route)) {
        if (use.is_free(resource)) continue;
        if (busy.empty()) busy = "; " + use.user_of(resource);
        return true;
      }
      return false;
    });
    if (!fleet_.power_budget_w.empty()) busy += "; tiles cannot use nodes with a `power_budget`";
    const std::optional<TiledPlacement> fastest = fastest_on(routes);
    if (task_.codec != "raw") busy += "; the codec must also keep its `tolerance`";
    if (!fastest) return refusal("the model does not divide into tiles that fit the memory of the free nodes" + busy);
    if (!is_in_time(fastest->predicted)) return refusal(why_late(*fastest) + busy);
    TiledPlacement tiled = with_fewer_workers(*fastest, std::move(routes));
    const PlanTiling& tiling = tiled.tiling;
    const std::size_t last = profiles_.of_task(task_)[source_]->blocks.size() - 1;
    if (delivery_.needs_last_block &&
        (tiling.last_block == last || (tiling.neurons && std::ranges::count(tiling.neurons->blocks, last) > 0)))
      return refusal("`result_to` needs a block behind the divided ones: add output steps to model.yaml");
    return tiled;
  }

 private:
  static Error refusal(std::string why) { return {ErrorCode::kInfeasible, std::move(why)}; }
  const std::string& name_of(std::size_t node) const { return fleet_.cluster.nodes[node].name; }
  Millis bound_of(Millis latency) const { return queueing_bound(latency + crop_time_, task_.rate_hz, fleet_.periodic); }
  bool is_in_time(Millis latency) const { return bound_of(latency) <= task_.time_left(); }

  std::string why_late(const TiledPlacement& tiled) const {
    const std::string takes = fmt::format("in {} a request takes {}", describe(tiled.tiling), format_millis(tiled.predicted));
    if (!std::isfinite(tiled.bound.count()))
      return fmt::format("{}, too long for {:g} requests per second, one at a time", takes, task_.rate_hz);
    return fmt::format("{}{}, and the deadline is {}", takes,
                       tiled.bound > tiled.predicted ? fmt::format(" ({} with queueing)", format_millis(tiled.bound)) : "",
                       format_millis(task_.time_left()));
  }

  // The nodes that other tasks need most are given up first: clouds, then gateways.
  TiledPlacement with_fewer_workers(TiledPlacement tiled, std::vector<TileRoute> routes) const {
    const auto tier_of = [&](const TileRoute& route) { return fleet_.cluster.nodes[route.node].tier; };
    std::stable_sort(routes.begin(), routes.end(), [&](const auto& a, const auto& b) { return tier_of(a) < tier_of(b); });
    if (!is_in_time(kTileHeadroom * tiled.predicted)) return tiled;
    for (std::size_t i = routes.size(); i-- > 0;) {
      std::vector<TileRoute> fewer = routes;
      fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i));
      std::optional<TiledPlacement> other = fastest_on(fewer);
      if (!other || other->tiling.nodes.size() < 2 || !is_in_time(kTileHeadroom * other->predicted)) continue;
      tiled = std::move(*other);
      routes = std::move(fewer);
    }
    return tiled;
  }

  // The source and these routes as a cluster of their own.
  Cluster cluster_of(const std::vector<TileRoute>& routes) const {
    Cluster cluster{.nodes = {fleet_.cluster.nodes[source_]}, .links = {}};
    for (const TileRoute& route : routes) cluster.nodes.push_back(fleet_.cluster.nodes[route.node]);
    std::set<SiteResource> links;
    for (const TileRoute& route : routes) {
      if (node_index(cluster, name_of(route.via)) == cluster.nodes.size())
        cluster.nodes.push_back(fleet_.cluster.nodes[route.via]);
      for (const SiteResource& resource : resources_along(source_, route))
        if (resource.is_link()) links.insert(resource);
    }
    for (const SiteResource& ends : links) {
      Link& link = cluster.links.emplace_back(fleet_.cluster.links[link_index(fleet_.cluster, ends).value()]);
      link.from = static_cast<NodeId>(node_index(cluster, name_of(ends.from)));
      link.to = static_cast<NodeId>(node_index(cluster, name_of(ends.to)));
    }
    std::sort(cluster.links.begin(), cluster.links.end(),
              [](const Link& a, const Link& b) { return std::tie(a.from, a.to) < std::tie(b.from, b.to); });
    return cluster;
  }

  // Strips use every node that they are given and wait for the furthest, so the nearest few are tried.
  std::optional<TiledPlacement> fastest_on(std::vector<TileRoute> routes) const {
    if (!how_.is_strips) return offer_on(routes);
    std::stable_sort(routes.begin(), routes.end(), [&](const auto& a, const auto& b) { return input_ms(a) < input_ms(b); });
    std::optional<TiledPlacement> best = offer_on(routes);
    while (routes.size() > 1) {
      routes.pop_back();
      if (auto other = offer_on(routes); other && (!best || other->predicted < best->predicted)) best = std::move(other);
    }
    return best;
  }

  // For a request's input to reach the node, with the round trips.
  double input_ms(const TileRoute& route) const {
    return transfer_ms(resources_along(source_, route),
                       static_cast<double>(profiles_.of_task(task_)[source_]->cuts.front().bytes));
  }

  double transfer_ms(const std::vector<SiteResource>& resources, double bytes) const {
    double ms = 0;
    for (const SiteResource& resource : resources) {
      if (!resource.is_link()) continue;
      const Link& link = fleet_.cluster.links[link_index(fleet_.cluster, resource).value()];
      ms += link.rtt.count() + kMsPerSecond * bytes / link.bytes_per_s;
    }
    return ms;
  }

  std::optional<TiledPlacement> offer_on(const std::vector<TileRoute>& routes) const {
    const Cluster cluster = cluster_of(routes);
    CostInput cost{.cluster = &cluster, .profiles = {}};
    for (const Node& node : cluster.nodes) {
      const Profile* profile = profiles_.of_task(task_)[node_index(fleet_.cluster, node.name)];
      cost.profiles.push_back(profile != nullptr ? profile : profiles_.of_task(task_)[source_]);
    }
    TileConstraints constraints = how_;
    // Profiles do not show whether a model's overlaps can be reused.
    constraints.reuse = false;
    constraints.codec = task_.codec;
    constraints.tolerance = task_.tolerance;
    constraints.nodes = {name_of(source_)};
    for (const TileRoute& route : routes) constraints.nodes.push_back(name_of(route.node));
    const std::optional<TileOffer> offer = offer_tiles(cost, constraints);
    // All neurons on one node are a plan with cuts.
    if (!offer || (offer->neurons && offer->nodes.size() < 2 && !task_.forced_tiling)) return std::nullopt;
    // Tiles on one node save only memory. In an outage they would take that node from all the other tasks that now need it.
    if (offer->nodes.size() < 2 && !fleet_.down.empty() && task_.may_cut() && !fleet_.cluster.nodes[source_].memory_bytes)
      return std::nullopt;
    const Millis latency = offer->latency + Millis(transfer_ms(delivery_.links, delivery_.bytes));
    TiledPlacement tiled{
        .tiling = tideline::plan_of(*offer, cost).tiling.value(), .predicted = latency, .bound = bound_of(latency)};
    std::set<SiteResource> resources{SiteResource::engine(source_)};
    resources.insert(delivery_.links.begin(), delivery_.links.end());
    for (const TileRoute& route : routes)
      if (std::find(tiled.tiling.nodes.begin(), tiled.tiling.nodes.end(), name_of(route.node)) != tiled.tiling.nodes.end())
        for (const SiteResource& resource : resources_along(source_, route)) resources.insert(resource);
    tiled.resources.assign(resources.begin(), resources.end());
    return tiled;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetTask& task_;
  const std::size_t source_;
  const TileConstraints how_;
  const TileDelivery delivery_;
  const Millis crop_time_;
};

// Enters the whole capacity of an engine or a link as reserved, and returns it.
double reserve_whole(const Fleet& fleet, const FleetProfiles& profiles, const SiteResource& resource, FleetPlan& plan) {
  const Cluster& cluster = fleet.cluster;
  const std::optional<std::size_t> index = resource.is_link() ? link_index(cluster, resource) : resource.from;
  // A link that has failed since the tiles were chosen.
  if (!index) return 0;
  const double capacity = resource.is_link() ? 8e-6 * cluster.links[*index].bytes_per_s : workers_of(fleet, profiles, *index);
  const auto listed = std::find_if(plan.resources.begin(), plan.resources.end(), [&](const FleetResource& other) {
    return other.is_link == resource.is_link() && other.index == *index;
  });
  if (listed != plan.resources.end())
    listed->reserved = listed->capacity;
  else
    plan.resources.push_back({resource.is_link(), *index,
                              resource.is_link() ? link_name(cluster, *index) : cluster.nodes[*index].name, capacity, capacity,
                              0});
  return capacity;
}

// On the first path of each source.
TaskPlacement first_routes(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::uint32_t blocks) {
  TaskPlacement routes;
  for (std::size_t i = 0; i < task.sources.size(); ++i) {
    const std::vector<SitePath> paths = measured_paths_of(fleet, profiles, task, i);
    if (paths.empty()) continue;
    if (const auto route = route_on(profiles, task, i, paths.front(), blocks, block_count(profiles, task, paths.front())))
      routes.push_back(*route);
  }
  return routes;
}

FleetTaskPlan tiled_task_plan(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, FleetPlan& plan) {
  const std::size_t source = task.sources.front().node;
  const Profile& profile = *profiles.of_task(task)[source];
  FleetTaskPlan own{.admitted = true,
                    .blocks = static_cast<std::uint32_t>(profile.blocks.size()),
                    .nodes = {source},
                    .predicted = task.tiled->predicted,
                    .bound = task.tiled->bound,
                    .tiled = task.tiled};
  own.cut = task.parties ? "private" : cut_name(profile, own.blocks);
  if (task.parties) own.bound = private_bound(fleet, task);
  FleetShare& share = own.shares.emplace_back(FleetShare{.gateway = source, .uplink = SitePath::kNoLink});
  for (const SiteResource& resource : task.tiled->resources) {
    (resource.is_link() ? share.mbit_s : share.cores) += reserve_whole(fleet, profiles, resource, plan);
    if (!resource.is_link() && resource.from != source) own.nodes.push_back(resource.from);
  }
  return own;
}

// A second task is useless without its first.
void tile_before_second(Fleet& fleet, const FleetProfiles& profiles, FleetTask& first, Placement& placement) {
  const auto second = static_cast<std::size_t>(std::ranges::find(fleet.tasks, second_task_name(first.name), &FleetTask::name) -
                                               fleet.tasks.begin());
  if (second == placement.size() || !placement[second]) return;
  Placement without = placement;
  without[second].reset();
  auto tiled = find_tiles(fleet, profiles, first, SiteUse(fleet, without));
  if (!tiled) return;
  first.tiled = std::move(*tiled);
  FleetPlanOptions options;
  options.explains_refusals = false;
  const auto in = readmit(fleet, profiles, without, second, {}, options);
  placement = in ? in->placement : without;
}

}  // namespace

Millis queueing_bound(Millis service, double rate_hz, bool periodic) {
  const double load = rate_hz * service.count() / kMsPerSecond;
  if (load >= 1) return Millis(std::numeric_limits<double>::infinity());
  if (periodic || load <= kTiledLateShare) return service;
  // Kingman's bound for M/D/1: P(wait > n x service) <= exp(-decay x n), where load x (exp(decay) - 1) = decay.
  double low = 0, high = 16;
  for (int halving = 0; halving < 50; ++halving) {
    const double decay = (low + high) / 2;
    (load * std::expm1(decay) < decay ? low : high) = decay;
  }
  return service * (1 - std::log(kTiledLateShare) / low);
}

bool may_tile(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  if (!task.may_cut()) return true;
  // Its codec was chosen for a cut.
  if (task.codec != "raw") return false;
  // As in `run`: the model may have no block left to deliver the result.
  if (fleet.cluster.result_to != ResultTo::kSource.place) return false;
  // With tiles, its node would have no fall-back plan.
  if (task.frames.is_on_node()) return false;
  const std::size_t source = task.sources.front().node;
  // A device computes only if the task demands it.
  return task.allows_tiles && fleet.models[task.model].variant.empty() && fleet.cluster.nodes[source].tier != Tier::kDevice &&
         (has_reach(profiles.of[task.model][source]) || has_dense_layer(profiles.of[task.model][source])) &&
         conflict_with(fleet, task, Feature::kTiles).empty();
}

// Requests take the first of the shortest routes, as complete_plan() has it.
std::vector<TileRoute> tile_routes(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  const std::size_t source = task.sources.front().node;
  Cluster cluster = fleet.cluster;
  cluster.source = static_cast<NodeId>(source);
  const auto all = routes_of(cluster);
  std::vector<TileRoute> routes;
  if (!all) return routes;
  std::set<std::size_t> reached{source};
  for (const auto& place : all->places) {
    const auto node = static_cast<std::size_t>(place.node);
    if (place.depth > 2 || !reached.insert(node).second || profiles.of[task.model][node] == nullptr) continue;
    const TileRoute route{.via = static_cast<std::size_t>(all->places[place.parent].node), .node = node};
    if (!has_power_budget(fleet, route.via) && !has_power_budget(fleet, node)) routes.push_back(route);
  }
  return routes;
}

Result<TileDelivery> tile_delivery(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  const std::size_t source = task.sources.front().node;
  const std::string &place = fleet.cluster.result_to, &own = fleet.cluster.nodes[source].name;
  const Profile* const profile = profiles.of_task(task)[source];
  if (place == ResultTo::kSource.place || task.frames.is_on_node() || profile == nullptr) return TileDelivery();
  TileDelivery delivery{.bytes = static_cast<double>(profile->cuts.back().bytes), .needs_last_block = true};
  if (place == ResultTo::kNowhere.place) return delivery;
  Cluster cluster = fleet.cluster;
  cluster.source = static_cast<NodeId>(source);
  const std::string& last = task.stealing && !task.stealing->gateway.empty() ? task.stealing->gateway : own;
  Result<Plan> plan = complete_plan({.segments = {{.node = last}}}, cluster);
  if (plan) plan = deliver_to(*plan, cluster, {place});
  if (!plan) return Error{ErrorCode::kInfeasible, fmt::format("no route leads from '{}' to `result_to: {}`", last, place)};
  std::vector<std::size_t>& path = delivery.path;
  for (std::size_t at = 0; at < plan->route.size(); ++at) {
    const std::size_t node = node_index(cluster, plan->route[at]);
    // A node that comes again ends a detour.
    path.erase(std::ranges::find(path, node), path.end());
    path.push_back(node);
    if (at >= plan->segments.front().at && plan->route[at] == place) break;
  }
  for (std::size_t at = 1; at < path.size(); ++at) delivery.links.push_back({path[at - 1], path[at]});
  return delivery;
}

Result<TiledPlacement> find_tiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SiteUse& use,
                                  const std::vector<std::string>& workers) {
  if (task.parties) return place_private(fleet, profiles, task, use);
  TIDELINE_TRY(const TileDelivery delivery, tile_delivery(fleet, profiles, task));
  const Millis crop_time = use.crop_time(profiles, task);
  if (task.forced_tiling)
    return TileSearch(fleet, profiles, task, constraints_of(*task.forced_tiling), delivery, crop_time).run(use, workers);
  auto tiled = TileSearch(fleet, profiles, task, {}, delivery, crop_time).run(use, workers);
  if (tiled) return tiled;
  auto by_neurons = TileSearch(fleet, profiles, task, {.neurons = PlanNeurons{}}, delivery, crop_time).run(use, workers);
  return by_neurons ? std::move(by_neurons) : std::move(tiled);
}

Result<TiledPlacement> find_tiles_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  Fleet empty;
  empty.cluster = fleet.cluster;
  return find_tiles(fleet, profiles, task, SiteUse(empty));
}

void tile_others(Fleet& fleet, const FleetProfiles& profiles, Placement& placement) {
  std::vector<FleetTask*> others;
  for (std::size_t j = 0; j < placement.size(); ++j)
    if (!placement[j] && !fleet.tasks[j].tiled && may_tile(fleet, profiles, fleet.tasks[j])) others.push_back(&fleet.tasks[j]);
  if (others.empty()) return;
  std::sort(others.begin(), others.end(), [](const FleetTask* a, const FleetTask* b) {
    return std::tie(b->priority, a->name) < std::tie(a->priority, b->name);
  });
  SiteUse use(fleet, placement);
  for (FleetTask* task : others) {
    auto tiled = find_tiles(fleet, profiles, *task, use);
    if (!tiled) continue;
    use.add(*task, tiled->resources);
    task->tiled = std::move(*tiled);
  }
  for (FleetTask* task : others)
    if (!task->tiled && task->then) tile_before_second(fleet, profiles, *task, placement);
}

void report_tiles(const Fleet& fleet, const FleetProfiles& profiles, const std::vector<bool>& has_cut, FleetPlan& plan) {
  const Placement placement = placement_of(plan);
  std::optional<SiteUse> reserved, use;
  if (has_tiled_tasks(fleet)) reserved.emplace(fleet);
  const std::vector<std::optional<Millis>> shared_bounds = shared_tile_bounds(fleet, profiles, placement);
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const FleetTask& task = fleet.tasks[j];
    if (task.tiled) plan.tasks[j] = tiled_task_plan(fleet, profiles, task, plan);
    if (shared_bounds[j]) plan.tasks[j].bound = shared_bounds[j];
    if (plan.tasks[j].admitted) continue;
    std::string& why = plan.tasks[j].why;
    std::optional<SiteResource> taken;
    // All blocks in the cloud, and all on the gateway: between them they need everything that a cut does.
    for (const std::uint32_t blocks : {task.keep_on_source, std::numeric_limits<std::uint32_t>::max()})
      if (reserved && !taken && task.may_cut()) taken = reserved->conflict(task, first_routes(fleet, profiles, task, blocks));
    if (taken) why = fmt::format("{} for its tiles{}", reserved->user_of(*taken), has_cut[j] ? "; otherwise " + why : "");
    if (const FleetTask* const first = reserved ? reserved->tiled_first_of(task) : nullptr; first != nullptr && first->tiled)
      why =
          fmt::format("it does not fit beside the tiles of task '{}': lower its `rate`, or give it another `node`", first->name);
    if (has_cut[j] || taken || !may_tile(fleet, profiles, task)) continue;
    // Neurons are a last resort, and why they fail says less than why the cuts do.
    if (task.may_cut() && !has_reach(profiles.of_task(task)[task.sources.front().node])) continue;
    if (!use) use.emplace(fleet, placement);
    if (const auto tiled = find_tiles(fleet, profiles, task, *use); !tiled)
      why = (!task.may_cut() ? "" : "no cut fits its nodes and meets its deadline; ") + tiled.error().message;
  }
}

}  // namespace tideline::fleet
