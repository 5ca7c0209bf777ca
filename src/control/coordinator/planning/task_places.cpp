#include "control/coordinator/planning/task_places.h"

#include <algorithm>
#include <utility>

#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/planning/task_cuts.h"
#include "control/coordinator/route_terms.h"
#include "control/tasks/task_feeds.h"
#include "core/codec/video.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/plan/image_cuts.h"
#include "planning/plan/tiling.h"

namespace tideline::fleet {
namespace {

using SourcePlan = TaskRunner::SourcePlan;

// The load of a gateway that is promised to tasks while their models are uploaded. The uploads cost it some time too.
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

void add_way(Place& place, SourcePlan way) {
  std::ranges::copy(way.path.nodes(), std::back_inserter(place.nodes));
  place.ways.push_back(std::move(way));
}

bool crosses_power_budget(const Fleet& site, const SourcePlan& way) {
  return std::ranges::any_of(way.path.nodes(), [&](std::size_t node) { return has_power_budget(site, node); });
}

Place tiled_place(const SiteFacts& facts, const PlannedSite& planned, std::size_t index) {
  const FleetTask& task = planned.fleet.tasks[index];
  const TiledPlacement& tiled = *planned.plan.tasks[index].tiled;
  const std::size_t source = task.sources.front().node;
  const Profile& profile = *facts.profiles.of[task.model][source];
  const ProgramShape shape{.chain_sha256 = profile.chain_sha256,
                           .block_count = static_cast<std::uint32_t>(profile.blocks.size())};
  Plan plan = make_tiled_plan(tiled.tiling, seen_from(*planned.cluster, source), profile.model_sha256, shape);
  if (has_private_crops(task)) plan.tiling.reset();
  if (task.codec != "raw") plan.codecs = {task.codec};
  Place place{.ways = {}, .nodes = {source}, .cluster = planned.cluster};
  // It needs no shares, because nothing else runs on its nodes.
  place.ways.push_back({.plan = std::move(plan), .shares = {}});
  for (const SiteResource& resource : tiled.resources)
    if (resource.is_link() && std::ranges::count(place.nodes, resource.to) == 0) place.nodes.push_back(resource.to);
  return place;
}

Place reserved_place(const SiteFacts& facts, const PlannedSite& planned, std::size_t index, double rate_share,
                     bool is_dispatched) {
  const Fleet& fleet = planned.fleet;
  const FleetTask& task = fleet.tasks[index];
  const TaskPlacement& routes = planned.plan.tasks[index].routes;
  Place place{.ways = {}, .nodes = {}, .cluster = planned.cluster};
  for (const TaskRoute& route : routes) {
    SourcePlan way{.plan = plan_of(fleet, facts.profiles, task, route),
                   .shares = shares_of(fleet, facts.profiles, planned.plan, index, place.ways.size()),
                   .source = route.source,
                   .path = {task.sources[route.source].node, route.gateway, route.server}};
    if (replicas_of(routes, route.source) > 1)
      std::ranges::replace(way.plan.codecs, std::string(name_of(kVideo)), std::string("raw"));
    if (is_dispatched) {
      if (const auto alone = estimate_alone(fleet, facts.profiles, task, route))
        way.terms = terms_of(fleet, facts.profiles, *alone, route.gateway);
      if (const LoadedModel* const loaded = planned.models != nullptr ? planned.models->at(task.model)->inputs.loaded : nullptr)
        way.terms.cuts = task_cuts(facts.site, facts.profiles, fleet, planned.plan, index, route, loaded->chain);
      if (!task.frames.is_on_node()) release_uplink(way.shares, fleet.cluster.nodes[route.gateway].name);
      if (crosses_power_budget(facts.site, way) && (rate_share < 1 || replicas_of(routes, route.source) > 1))
        way.terms.rate_max_hz = rate_on(task, routes, route);
    }
    way.terms.share = route.turns;
    add_way(place, std::move(way));
  }
  return place;
}

void add_gateway_standbys(const SiteFacts& facts, const Fleet& fleet, const FleetTask& task, Place& place) {
  for (const SourcePlan& way : std::vector(place.ways)) {
    // The source would send the frames that its power budget holds back.
    if (way.terms.rate_max_hz > 0 && has_power_budget(facts.site, way.path.source)) continue;
    if (has_way_to(place.ways, way.source, way.path.gateway) || !has_spare_memory(fleet, facts.profiles, way.path.gateway))
      continue;
    if (auto standby = gateway_plan(way.plan, fleet, task, seen_from(fleet.cluster, way.path.source), facts.profiles))
      place.ways.push_back(standby_of(way, std::move(*standby)));
  }
}

void keep_routes_as_standbys(const SiteFacts& facts, const ManagedTask& task, Place& place) {
  // A node's stream has two plans, and the second one of a route to a server is the gateway alone.
  const auto has_two_plans = [&](std::size_t source) {
    return task.task.frames.is_on_node() &&
           std::ranges::any_of(place.ways, [&](const SourcePlan& way) { return way.source == source && way.is_offloaded(); });
  };
  for (SourcePlan way : task.run.proven) {
    const TaskRunner::Path& path = way.path;
    const auto is_linked = [&](std::size_t from, std::size_t to) {
      return from == to || link_between(facts.site.cluster, from, to) != SitePath::kNoLink;
    };
    if (!is_linked(path.source, path.gateway) || !is_linked(path.gateway, path.server) || crosses_power_budget(facts.site, way))
      continue;
    if (has_way_to(place.ways, way.source, path.server) || has_two_plans(way.source) || is_withdrawn(task.task, way.plan))
      continue;
    way.shares.clear();
    way.terms.share = 0;
    place.ways.push_back(std::move(way));
  }
}

void set_contracts(const SiteFacts& facts, const ManagedTask& task, double rate_share, bool is_dispatched,
                   std::vector<SourcePlan>& ways) {
  for (SourcePlan& way : ways) {
    way.rate_share = rate_share;
    way.contract = is_dispatched ? contract_of(facts.site, facts.profiles, task.task, way.source, rate_share)
                                 : dispatch::Contract{.may_duplicate = false};
    // Tiles and private inference have no lanes that could show spare capacity.
    const bool is_limited = task.assigned.plan.tiled || crosses_power_budget(facts.site, way);
    if (is_limited && rate_share < 1 && way.terms.rate_max_hz <= 0) way.terms.rate_max_hz = way.contract.guaranteed_hz;
  }
}

// Returns Place::local. The task shares a gateway equally with the others that use it.
std::vector<SourcePlan> local_ways(const SiteFacts& facts, const PlannedSite& planned, std::size_t index, const ManagedTask& task,
                                   const Place& place) {
  if (std::ranges::none_of(place.ways, &SourcePlan::is_offloaded)) return {};
  const Fleet& site = planned.fleet;
  std::vector<SourcePlan> local;
  double rate_share = task.assigned.rate_share;
  for (const SourcePlan& first : place.ways) {
    if (std::ranges::count(local, first.source, &SourcePlan::source) > 0) continue;
    const auto is_own = [&](const SourcePlan& way) { return way.source == first.source && !way.is_offloaded(); };
    if (const auto own = std::ranges::find_if(place.ways, is_own); own != place.ways.end())
      local.push_back(*own);
    else if (auto alone =
                 gateway_plan(first.plan, site, site.tasks[index], seen_from(site.cluster, first.path.source), facts.profiles))
      local.push_back(standby_of(first, std::move(*alone)));
    else
      return {};
    const SourcePlan& way = local.back();
    const auto neighbours = static_cast<double>(std::ranges::count_if(planned.plan.tasks, [&](const FleetTaskPlan& other) {
      return other.admitted && std::ranges::count(other.routes, way.path.gateway, &TaskRoute::gateway) > 0;
    }));
    const double cores = task.task.rate_hz * task.task.sources[way.source].share * way.terms.engine_time.count() / 1e3;
    if (can_lower_rate(facts.site, task.task) && cores > 0)
      rate_share = std::min(rate_share, kLocalLoad * way.terms.workers / neighbours / cores);
  }
  set_contracts(facts, task, rate_share, true, local);
  return local;
}

}  // namespace

bool can_lower_rate(const Fleet& site, const FleetTask& task) {
  if (task.drop == "none" && (task.frames.has_readings() || (task.frames.is_on_node() && task.window_hz > 0))) return false;
  return !task.frames.is_submitted() && !site.models[task.model].is_live && task.devices.empty() &&
         task.frames.video_bytes_per_s == 0 && task.frames.key_frame_bytes == 0;
}

bool is_withdrawn(const FleetTask& task, const Plan& plan) {
  const bool is_fitted = plan.variant.find(kSceneSeparator) != std::string::npos;
  if (!task.max_loss || (!is_fitted && std::ranges::none_of(plan.codecs, is_image_codec))) return false;
  const std::string name = option_name(plan);
  return std::ranges::none_of(task.lossy.options, [&](const LossyOption& option) {
    return option.variant == plan.variant && option_name(option) == name;
  });
}

Place place_of(const SiteFacts& facts, const PlannedSite& planned, std::size_t index, const ManagedTask& task, bool is_degraded) {
  const double rate_share = task.assigned.rate_share;
  const bool is_dispatched = planned.has_standbys && task.task.devices.empty();
  const bool is_tiled = task.assigned.plan.tiled.has_value();
  Place place = is_tiled ? tiled_place(facts, planned, index) : reserved_place(facts, planned, index, rate_share, is_dispatched);
  // A node that reads the camera stores the results itself.
  const bool gets_results = task.task.frames.is_on_node() || planned.cluster->result_to == ResultTo::kSource.place;
  const bool has_standbys = !is_tiled && is_dispatched && gets_results;
  if (has_standbys) add_gateway_standbys(facts, planned.fleet, planned.fleet.tasks[index], place);
  if (!is_tiled && is_dispatched) place.local = local_ways(facts, planned, index, task, place);
  if (has_standbys && is_degraded) keep_routes_as_standbys(facts, task, place);
  set_contracts(facts, task, rate_share, is_dispatched, place.ways);
  return place;
}

}  // namespace tideline::fleet
