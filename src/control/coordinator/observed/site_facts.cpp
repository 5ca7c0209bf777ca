#include "control/coordinator/observed/site_facts.h"

#include <algorithm>

#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/plan/image_cuts.h"

namespace tideline::fleet {
namespace {

// The runner's nodes without which it gives no results. A node that steals tiles is not among them, since others can take over.
std::vector<std::size_t> indispensable_nodes(const Cluster& cluster, const ManagedTask& managed) {
  const FleetTask& task = managed.task;
  std::vector<std::size_t> nodes = managed.run.deployed.nodes;
  if (!task.stealing) return nodes;
  const std::size_t source = task.sources.front().node;
  const std::size_t gateway = task.stealing->gateway.empty() ? source : node_index(cluster, task.stealing->gateway);
  const auto is_linked = [&](std::size_t from, std::size_t to) { return link_between(cluster, from, to) != SitePath::kNoLink; };
  const bool needs_relay = gateway != source && !is_linked(source, gateway);
  std::erase_if(nodes, [&](std::size_t node) {
    return node != source && node != gateway && !(needs_relay && is_linked(source, node) && is_linked(node, gateway));
  });
  return nodes;
}

bool crosses_slowness(const Outage& basis, const std::vector<std::size_t>& nodes) {
  return std::ranges::any_of(basis.slow, [&](const auto& slow) {
    return std::ranges::count(nodes, slow.first.from) > 0 && std::ranges::count(nodes, slow.first.to) > 0;
  });
}

}  // namespace

bool crosses_outage(const NodesSeen& seen, const std::vector<std::size_t>& nodes) {
  const auto is_used = [&](std::size_t node) { return std::ranges::find(nodes, node) != nodes.end(); };
  return std::ranges::any_of(seen.dead, is_used) || std::ranges::any_of(seen.broken, [&](const WatchedWay& way) {
           return is_used(way.source) && is_used(way.node) && (way.gateway == WatchedWay::kStraight || is_used(way.gateway));
         });
}

bool is_route_down(const SiteFacts& facts, const ManagedTask& task) {
  return crosses_outage(facts.seen, indispensable_nodes(facts.site.cluster, task));
}

bool is_route_slow(const SiteFacts& facts, const ManagedTask& task) {
  return crosses_slowness(facts.basis, indispensable_nodes(facts.site.cluster, task));
}

std::optional<std::vector<Plan>> working_plans(const SiteFacts& facts, const ManagedTask& task, const Place& next,
                                               bool leaves_slow_routes) {
  leaves_slow_routes = leaves_slow_routes && task.run.deployed.nodes != next.nodes && is_route_slow(facts, task);
  if (!leaves_slow_routes && !is_route_down(facts, task)) return std::nullopt;
  std::vector<Plan> working;
  for (const TaskRunner::SourcePlan& way : task.run.deployed.ways) {
    const bool is_left = leaves_slow_routes && crosses_slowness(facts.basis, way.path.nodes()) &&
                         std::ranges::count(next.ways, way.plan, &TaskRunner::SourcePlan::plan) == 0;
    if (!way.plan.tiling && !is_left && !crosses_outage(facts.seen, way.path.nodes())) working.push_back(way.plan);
  }
  return working;
}

FleetTask as_planned(const Fleet& site, const ManagedTask& task) {
  return with_variant(site, task.task, task.assigned.plan.variant);
}

std::vector<SiteResource> resources_on(const FleetTask& task, const TaskRoute& route) {
  const std::size_t source = task.sources[route.source].node;
  std::vector<SiteResource> resources{SiteResource::engine(route.gateway)};
  if (source != route.gateway) resources.push_back({source, route.gateway});
  if (route.server != route.gateway)
    resources.insert(resources.end(), {{route.gateway, route.server}, SiteResource::engine(route.server)});
  return resources;
}

Millis compute_on(const SiteFacts& facts, const FleetTask& task, const TaskRoute& route, std::size_t node) {
  const FleetTask own = on_route(facts.site, task, route);
  if (node == route.gateway) return Millis(run_ms(facts.site, facts.profiles, own, node, 0, route.blocks));
  if (node != route.server) return Millis(0);
  const auto blocks = static_cast<std::uint32_t>(facts.profiles.of_task(own)[node]->blocks.size());
  return Millis(run_ms(facts.site, facts.profiles, own, node, route.blocks, blocks));
}

std::map<std::string, TaskTraffic::Expected> expected_traffic(const SiteFacts& facts, const ManagedTask& task) {
  std::map<std::string, TaskTraffic::Expected> by_node;
  if (task.run.runs_locally()) return by_node;
  const Cluster& cluster = facts.site.cluster;
  const FleetTask planned = as_planned(facts.site, task);
  for (const TaskRoute& route : task.assigned.plan.routes)
    for (const std::size_t node : {route.gateway, route.server}) {
      const Millis compute = compute_on(facts, planned, route, node);
      const auto [entry, is_new] =
          by_node.try_emplace(cluster.nodes[node].name, TaskTraffic::Expected{static_cast<std::uint32_t>(node), compute});
      TaskTraffic::Expected& expected = entry->second;
      // A result does not say by which of two cuts it came.
      if (!is_new && expected.compute != compute) expected.compute = Millis(0);
      if (task.task.max_loss) {
        const std::string option = option_name(plan_of(facts.site, facts.profiles, task.task, route));
        Millis& of_route = expected.by_route.try_emplace({option, node == route.server}, compute).first->second;
        if (of_route != compute) of_route = Millis(0);
      }
      expected.is_last = expected.is_last || node == route.server;
      const std::size_t link = link_between(cluster, route.gateway, node);
      if (is_new && link != SitePath::kNoLink) expected.uplink.emplace(link, cluster.links[link]);
      if (expected.uplink && expected.uplink->first != link) expected.uplink.reset();
    }
  return by_node;
}

}  // namespace tideline::fleet
