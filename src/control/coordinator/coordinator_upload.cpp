// Over a narrow link, a plan's segments are uploaded before it is deployed. Meanwhile the task keeps its routes while they work,
// and otherwise runs on its gateway.
#include <algorithm>
#include <utility>

#include "control/coordinator/coordinator.h"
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

Status push_segments(const FleetTask& task, const LoadedModel& loaded, const FittedVariants& fitted,
                     const std::vector<TaskRunner::SourcePlan>& ways, Cluster cluster, Transport& transport,
                     const CancelToken& cancel) {
  // Gates divide the segments, and are off if the results stay on another node.
  ActiveGates gates;
  if (cluster.result_to == ResultTo::kSource.place || task.frames.is_on_node()) {
    gates.exits = gated_exits(loaded);
    TIDELINE_TRY(gates.caches, gated_caches(loaded));
  }
  for (const TaskRunner::SourcePlan& way : ways) {
    if (way.terms.share <= 0) continue;
    cluster.source = static_cast<NodeId>(task.sources[way.source].node);
    const auto own = fitted.find(way.plan.variant);
    TIDELINE_TRY(const LoadedModel* runs, variant_of(own != fitted.end() ? *own->second : loaded, way.plan.variant));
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

FleetTask Coordinator::as_placed(const Task& task) const {
  FleetTask placed = as_planned(task);
  placed.rate_hz *= task.rate_share;
  placed.tiled = task.plan.tiled;
  if (task.cameras && !task.cameras->can_run_variants()) placed.min_accuracy.reset();
  return placed;
}

void Coordinator::drop_upload(Task& task) {
  if (const auto upload = std::move(task.upload);
      upload && !ending_runners_->post([cancel = upload->cancel] { cancel.cancel(); }))
    upload->cancel.cancel();
}

void Coordinator::begin_upload(Task& task, std::vector<Plan> plans) {
  const bool is_first = !task.predecessor && task.installed == SteadyTime();
  drop_upload(task);
  if (!has_slow_upload(task) || !local_place(task)) return;
  task.upload = std::make_unique<Upload>();
  task.upload->plans = std::move(plans);
  task.upload->local_at = setup_.clock->now() + (is_first ? Nanos(0) : kUploadCheckTime);
  task.upload->needs_local = task.runs_locally || task.interim;
}

void Coordinator::follow_upload(Task& task) {
  if (!task.place || (task.deployment && !task.upload)) return;
  if (task.runs_at(*task.place)) {
    if (task.awaits_upload()) drop_upload(task);
    return;
  }
  std::vector<Plan> plans;
  for (const TaskRunner::SourcePlan& way : task.place->ways)
    if (way.terms.share > 0) plans.push_back(way.plan);
  if (!task.upload || task.upload->plans != plans) begin_upload(task, std::move(plans));
  if (!task.upload) return;
  const SteadyTime now = setup_.clock->now();
  Upload& upload = *task.upload;
  if (upload.attempt.valid() && upload.attempt.wait_for(Nanos(0)) == std::future_status::ready) {
    const Status done = upload.attempt.get();
    // The deployment meets any other error too, and reports it.
    upload.is_done = done || !is_offline(done.error());
    upload.retry_at = now + kRedeployDelayMin;
  }
  if (!upload.is_done && !upload.needs_local && !task.deployment && now >= upload.local_at)
    upload.needs_local = !keeps_routes_during_upload(task);
  if (upload.is_done || upload.attempt.valid() || now < upload.retry_at) return;
  const auto outcome = std::make_shared<std::promise<Status>>();
  upload.attempt = outcome->get_future();
  upload.is_done = !uploading_->post([this, outcome, own = task.task, model = models_[task.task.model],
                                      fitted = fitted_variants_of(setup_.fleet, models_, task.task.model), place = *task.place,
                                      cancel = upload.cancel] {
    Status done;
    guarded("uploading a model",
            [&] { done = push_segments(own, *model->inputs.loaded, fitted, place.ways, *place.cluster, transport_, cancel); });
    outcome->set_value(std::move(done));
    const std::scoped_lock lock(mutex_);
    has_changed_ = true;
    changed_.notify_all();
  });
  if (upload.is_done) upload.attempt = {};
}

bool Coordinator::keeps_routes_during_upload(const Task& task) const {
  const auto is_gateway = [&](std::size_t node) { return std::ranges::count(task.plan.routes, node, &TaskRoute::gateway) > 0; };
  // The reservations of a plan on the gateway alone may be promised to others by now.
  if (task.runs_locally || (!task.computing_nodes.empty() && std::ranges::all_of(task.computing_nodes, is_gateway))) return false;
  if (std::ranges::any_of(task.runner_ways, [&](const auto& way) { return task.is_withdrawn(way.plan); })) return false;
  if (task.runner) return !task.is_lost && !is_route_down(task) && !(is_route_slow(task) && task.traffic->is_late());
  // That of a task with a budget may run a withdrawn option.
  if (task.predecessor) return !task.task.max_loss && !task.predecessor->take_lost();
  // A node that reads the camera may still be running the plan of an earlier coordinator.
  return task.cameras && !task.rests && task.tally->counters().requests > 0;
}

void Coordinator::reclaim_shares(const std::vector<std::size_t>& nodes) {
  for (const auto& task : tasks_) {
    const std::vector<std::size_t>& held = task->runner ? task->runner_nodes : task->nodes;
    if (task->awaits_upload() && std::ranges::find_first_of(held, nodes) != held.end()) task->upload->needs_local = true;
  }
}

}  // namespace tideline::fleet
