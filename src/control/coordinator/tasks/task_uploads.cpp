#include "control/coordinator/tasks/task_uploads.h"

#include <algorithm>
#include <utility>

#include "control/coordinator/planning/task_places.h"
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

// Servers that already have the segments usually say so within this time.
constexpr std::chrono::milliseconds kUploadCheckTime{400};

Status push_segments(const FleetTask& task, const LoadedModel& loaded, const FittedVariants& fitted, const Place& place,
                     Transport& transport, const CancelToken& cancel) {
  Cluster cluster = *place.cluster;
  // Gates divide the segments, and are off if the results stay on another node.
  ActiveGates gates;
  if (cluster.result_to == ResultTo::kSource.place || task.frames.is_on_node()) {
    gates.exits = gated_exits(loaded);
    TIDELINE_TRY(gates.caches, gated_caches(loaded));
  }
  for (const TaskRunner::SourcePlan& way : place.ways) {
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

bool TaskUploads::is_slow(const ManagedTask& task) const {
  if (!wanted_.setup().execution.fails_over || wanted_.setup().is_stepped) return false;
  const Cluster& cluster = *task.assigned.place->cluster;
  const LoadedModel& model = *wanted_.model_of(task.task)->inputs.loaded;
  return std::ranges::any_of(task.assigned.plan.routes, [&](const TaskRoute& route) {
    const std::size_t link = link_between(cluster, route.gateway, route.server);
    // A budget is meant for narrow links, which a tunnel or a relay on this host would hide.
    return link != SitePath::kNoLink && (task.task.max_loss || cluster.links[link].monthly_bytes > 0 ||
                                         is_slow_upload(cluster, cluster.links[link], weight_bytes_of(model)));
  });
}

void TaskUploads::drop(ManagedTask& task) {
  const std::unique_ptr<SegmentUpload> upload = std::move(task.run.upload);
  if (upload && !endings_.post([cancel = upload->cancel] { cancel.cancel(); })) upload->cancel.cancel();
}

void TaskUploads::begin(ManagedTask& task, std::vector<Plan> plans) {
  TaskRun& run = task.run;
  drop(task);
  if (!is_slow(task) || !local_place(speed_.facts(), task, wanted_.tasks())) return;
  const bool is_first = !run.predecessor && run.life.deployed_at == SteadyTime();
  run.upload = std::make_unique<SegmentUpload>();
  run.upload->plans = std::move(plans);
  run.upload->local_at = wanted_.setup().clock->now() + (is_first ? Nanos(0) : kUploadCheckTime);
  run.upload->needs_local = run.life.runs_locally || run.interim;
  log_decision("task '{}': its model is uploaded before the deployment, because the link is narrow", task.name());
}

void TaskUploads::follow(ManagedTask& task) {
  TaskRun& run = task.run;
  if (!task.assigned.place || (run.attempt && !run.upload)) return;
  if (run.runs_at(*task.assigned.place)) {
    if (run.awaits_upload()) drop(task);
    return;
  }
  std::vector<Plan> plans;
  for (const TaskRunner::SourcePlan& way : task.assigned.place->ways)
    if (way.terms.share > 0) plans.push_back(way.plan);
  if (!run.upload || run.upload->plans != plans) begin(task, std::move(plans));
  if (!run.upload) return;
  const SteadyTime now = wanted_.setup().clock->now();
  SegmentUpload& upload = *run.upload;
  if (upload.attempt.valid() && upload.attempt.wait_for(Nanos(0)) == std::future_status::ready) {
    const Status sent = upload.attempt.get();
    // The deployment meets any other error too, and reports it.
    upload.is_done = sent || !is_offline(sent.error());
    upload.retry_at = now + lifecycle::kRedeployDelay;
    log_decision("task '{}': its upload {}", task.name(), sent ? "is complete" : "has failed: " + sent.error().message);
  }
  if (upload.is_done) return;
  if (!upload.needs_local && !run.attempt && now >= upload.local_at) upload.needs_local = !can_keep_routes(task);
  const auto is_held = [&](const TaskRoute& route) { return speed_.data_budget().holds(route.gateway, route.server); };
  if (!upload.attempt.valid() && now >= upload.retry_at && std::ranges::none_of(task.assigned.plan.routes, is_held))
    start_attempt(task);
}

void TaskUploads::start_attempt(ManagedTask& task) {
  SegmentUpload& upload = *task.run.upload;
  const auto outcome = std::make_shared<std::promise<Status>>();
  upload.attempt = outcome->get_future();
  const bool is_posted = transfers_.post([this, outcome, own = task.task, model = wanted_.model_of(task.task),
                                          fitted = fitted_variants_of(wanted_.fleet(), wanted_.models(), task.task.model),
                                          place = *task.assigned.place, cancel = upload.cancel] {
    Status sent;
    guarded("uploading a model", [&] { sent = push_segments(own, *model->inputs.loaded, fitted, place, transport_, cancel); });
    outcome->set_value(std::move(sent));
    wakeup_.notify();
  });
  if (is_posted) return;
  // Without a thread, the deployment uploads the segments itself.
  upload.is_done = true;
  upload.attempt = {};
}

// REQUIRES: the task is not being deployed.
bool TaskUploads::can_keep_routes(const ManagedTask& task) const {
  const TaskRun& run = task.run;
  const auto is_gateway = [&](std::size_t node) {
    return std::ranges::count(task.assigned.plan.routes, node, &TaskRoute::gateway) > 0;
  };
  // The reservations of a plan on the gateway alone may be promised to other tasks by now.
  if (run.life.runs_locally || (!run.computing_nodes.empty() && std::ranges::all_of(run.computing_nodes, is_gateway)))
    return false;
  if (std::ranges::any_of(run.deployed.ways, [&](const auto& way) { return is_withdrawn(task.task, way.plan); })) return false;
  if (run.runner) {
    const SiteFacts facts = speed_.facts();
    return !run.life.is_lost && !is_route_down(facts, task) && !(is_route_slow(facts, task) && task.io.traffic->is_late());
  }
  // The predecessor of a task with a budget may run a withdrawn option.
  if (run.predecessor) return !task.task.max_loss && !run.predecessor->take_lost();
  // A node that reads the camera may still be running the plan of an earlier coordinator.
  return task.io.cameras && !task.io.is_paused && task.io.tally->counters().requests > 0;
}

void TaskUploads::reclaim_shares(const std::vector<std::size_t>& nodes) const {
  for (const auto& task : wanted_.tasks()) {
    const std::vector<std::size_t>& held = task->run.runner ? task->run.deployed.nodes : task->assigned.nodes;
    if (task->run.awaits_upload() && std::ranges::find_first_of(held, nodes) != held.end()) task->run.upload->needs_local = true;
  }
}

}  // namespace tideline::fleet
