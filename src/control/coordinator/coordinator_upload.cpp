// Over a narrow link, a plan's segments are uploaded before it is deployed. Meanwhile the task keeps its routes while they work,
// and otherwise runs on its gateway, without reservations.
#include <algorithm>
#include <utility>

#include "control/coordinator/coordinator.h"
#include "control/coordinator/fallback_plan.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "models/load/variants.h"
#include "models/load/weight_bytes.h"
#include "net/client/uploads.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// Servers that have the segments usually say so within this time.
constexpr std::chrono::milliseconds kUploadCheckTime{400};
// Of the gateway, by tasks with `max_loss` that run there meanwhile.
constexpr double kLocalLoadMax = 0.8;

Status push_segments(const FleetTask& task, const LoadedModel& loaded, const std::vector<TaskRunner::SourcePlan>& ways,
                     Cluster cluster, Transport& transport, const CancelToken& cancel) {
  // Gates divide the segments, and are off if the results stay on another node.
  ActiveGates gates;
  if (cluster.result_to == ResultTo::kSource.place || task.frames.is_on_node()) {
    gates.exits = gated_exits(loaded);
    TIDELINE_TRY(gates.caches, gated_caches(loaded));
  }
  for (const TaskRunner::SourcePlan& way : ways) {
    cluster.source = static_cast<NodeId>(task.sources[way.source].node);
    TIDELINE_TRY(const LoadedModel* runs, variant_of(loaded, way.plan.variant));
    TIDELINE_CHECK_OK(SourcePolicy{.kept_blocks = task.keep_on_source}.check_plan(way.plan, cluster, runs->chain));
    TIDELINE_CHECK_OK(
        ClusterClient(transport, cluster).push(runs->model, runs->chain, way.plan, cancel, {}, gates.exits, gates.caches));
  }
  return {};
}

}  // namespace

bool Coordinator::has_slow_upload(const Task& task) const {
  if (setup_.trial || setup_.is_stepped) return false;
  const Cluster& cluster = *task.place->cluster;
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
    // Of a source's routes, a local one is taken as it is.
    const auto is_local = [&](const TaskRoute& one) { return one.source == route.source && one.server == one.gateway; };
    const auto first_local = std::ranges::find_if(task.plan.routes, is_local);
    if (first_local != task.plan.routes.end() ? &*first_local != &route : way.replica > 0) continue;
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
  if (asked.max_loss) local.ways.front().shares.clear();
  for (TaskRunner::SourcePlan& way : local.ways) way.is_interim = way.shares.empty();
  if (!asked.max_loss) return local;
  // Such a task may be planned for far more frames than its gateway runs.
  const Fleet site = without(*site_, controller_->basis());
  const std::size_t gateway = task.plan.routes.front().gateway;
  double cores = 0;
  for (const auto& other : tasks_) {
    if (other->removed || !other->place || other->plan.routes.empty() || other->plan.routes.front().gateway != gateway) continue;
    if (const Profile* const profile = setup_.profiles.of_task(other->task)[gateway])
      cores += other->task.rate_hz *
               run_ms(site, setup_.profiles, other->task, gateway, 0, static_cast<std::uint32_t>(profile->blocks.size())) / 1e3;
  }
  TaskRunner::SourcePlan& way = local.ways.front();
  if (cores > 0)
    way.rate_share = std::min(way.rate_share, kLocalLoadMax * workers_of(setup_.fleet, setup_.profiles, gateway) / cores);
  return local;
}

void Coordinator::drop_upload(Task& task) {
  if (const auto upload = std::move(task.upload);
      upload && !ending_runners_->post([cancel = upload->cancel] { cancel.cancel(); }))
    upload->cancel.cancel();
}

void Coordinator::follow_upload(Task& task) {
  const SteadyTime now = setup_.clock->now();
  const std::vector<TaskRunner::SourcePlan>& ways = task.place->ways;
  if (!task.upload || task.upload->ways != ways) {
    std::optional<Place> local = has_slow_upload(task) ? local_place(task) : std::nullopt;
    constexpr auto kPlan = &TaskRunner::SourcePlan::plan;
    if (task.upload && (!local || !std::ranges::equal(task.upload->ways, ways, {}, kPlan, kPlan))) drop_upload(task);
    if (!local) return;
    if (!task.upload) {
      task.upload = std::make_unique<Upload>();
      const bool is_first = !task.predecessor && task.installed == SteadyTime();
      task.upload->local_at = is_first ? now : now + kUploadCheckTime;
    }
    task.upload->ways = ways;
    task.upload->local = std::move(*local);
  }
  Upload& upload = *task.upload;
  if (upload.attempt.valid() && upload.attempt.wait_for(Nanos(0)) == std::future_status::ready) {
    const Status done = upload.attempt.get();
    // The deployment meets any other error too, and reports it.
    upload.is_done = done || !is_offline(done.error());
    upload.retry_at = now + kRedeployDelayMin;
  }
  if (upload.is_done || upload.attempt.valid() || now < upload.retry_at) return;
  const auto outcome = std::make_shared<std::promise<Status>>();
  upload.attempt = outcome->get_future();
  upload.is_done = !uploading_->post(
      [this, outcome, own = task.task, model = models_[task.task.model], place = *task.place, cancel = upload.cancel] {
        Status done;
        guarded("uploading a model",
                [&] { done = push_segments(own, *model->inputs.loaded, place.ways, *place.cluster, transport_, cancel); });
        outcome->set_value(std::move(done));
        const std::scoped_lock lock(mutex_);
        has_changed_ = true;
        changed_.notify_all();
      });
  if (upload.is_done) upload.attempt = {};
}

bool Coordinator::needs_local_route(Task& task) const {
  Upload& upload = *task.upload;
  if (setup_.clock->now() < upload.local_at) return false;
  const auto keeps_routes = [&] {
    if (task.runner)
      return !task.runs_locally && !task.is_lost && !is_route_down(task) && !(is_route_slow(task) && task.traffic->is_late());
    // That of a task with a budget may run a withdrawn option, and a local one is no better than the edited task.
    if (task.predecessor) return !task.task.max_loss && !task.runs_locally && !task.predecessor->take_lost();
    // A node that reads the camera may still be running the plan of an earlier coordinator.
    return task.cameras && !task.rests && task.tally->counters().requests > 0;
  };
  upload.needs_local = upload.needs_local || !keeps_routes();
  return upload.needs_local && (!task.runner || task.is_lost || task.runner->ways() != upload.local.ways);
}

void Coordinator::reclaim_shares(const std::vector<std::size_t>& nodes) {
  for (const auto& task : tasks_) {
    const std::vector<std::size_t>& held = task->runner ? task->runner_nodes : task->nodes;
    if (task->awaits_upload() && std::ranges::find_first_of(held, nodes) != held.end()) task->upload->needs_local = true;
  }
}

}  // namespace tideline::fleet
