// A task whose server would take long to receive the model starts on its gateway, without reservations, and moves afterwards.
#include <algorithm>

#include "control/coordinator/coordinator.h"
#include "control/coordinator/fallback_plan.h"
#include "models/load/weight_bytes.h"
#include "net/client/uploads.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {

bool Coordinator::has_slow_upload(const Task& task) const {
  if (setup_.trial || setup_.is_stepped) return false;
  const Cluster& cluster = setup_.fleet.cluster;
  return std::ranges::any_of(task.plan.routes, [&](const TaskRoute& route) {
    const std::size_t link = link_between(cluster, route.gateway, route.server);
    // A budget is meant for narrow links, which a tunnel or a relay on this host would hide.
    return link != SitePath::kNoLink &&
           (task.task.max_loss ||
            is_slow_upload(cluster, cluster.links[link], weight_bytes_of(*models_[task.task.model]->inputs.loaded)));
  });
}

std::optional<Coordinator::Place> Coordinator::local_place(const Task& task) const {
  if (task.plan.tiled || !task.task.devices.empty()) return std::nullopt;
  FleetTask asked = task.task;
  if (task.cameras && !task.cameras->can_run_variants()) asked.min_accuracy.reset();
  Place local{.ways = {}, .nodes = {}, .cluster = task.place->cluster};
  for (std::size_t i = 0; i < task.place->ways.size(); ++i) {
    const TaskRunner::SourcePlan& way = task.place->ways[i];
    const TaskRoute& route = task.plan.routes[i];
    if (way.replica > 0) continue;
    const std::size_t source = asked.sources[way.source].node;
    local.nodes.insert(local.nodes.end(), {source, route.gateway});
    if (route.server == route.gateway) {
      local.ways.push_back(way);
      continue;
    }
    Cluster seen = *local.cluster;
    seen.source = static_cast<NodeId>(source);
    const auto fallback = fallback_plan(way.plan, setup_.fleet, asked, seen, setup_.profiles);
    if (!fallback || !has_spare_memory(setup_.fleet, setup_.profiles, route.gateway)) return std::nullopt;
    local.ways.push_back({.plan = fallback->plan, .shares = {}, .source = way.source});
    local.ways.back().rate_share = way.rate_share;
  }
  if (!asked.max_loss) return local;
  // Such a task may be planned for far more frames than its gateway runs.
  constexpr double kLocalLoadMax = 0.9;
  const std::size_t gateway = task.plan.routes.front().gateway;
  double cores = 0;
  for (const auto& other : tasks_) {
    if (other->removed || !other->place || other->plan.routes.empty() || other->plan.routes.front().gateway != gateway) continue;
    if (const Profile* const profile = setup_.profiles.of_task(other->task)[gateway])
      cores +=
          other->task.rate_hz *
          run_ms(setup_.fleet, setup_.profiles, other->task, gateway, 0, static_cast<std::uint32_t>(profile->blocks.size())) /
          1e3;
  }
  TaskRunner::SourcePlan& way = local.ways.front();
  way.shares.clear();
  if (cores > 0)
    way.rate_share = std::min(way.rate_share, kLocalLoadMax * workers_of(setup_.fleet, setup_.profiles, gateway) / cores);
  return local;
}

}  // namespace tideline::fleet
