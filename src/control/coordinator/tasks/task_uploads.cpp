#include "control/coordinator/tasks/task_uploads.h"

#include <algorithm>
#include <utility>

#include "control/coordinator/planning/task_places.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/refusals.h"
#include "core/tensor/lists.h"
#include "models/load/synthetic_sample.h"
#include "models/load/variants.h"
#include "models/load/weight_bytes.h"
#include "net/client/uploads.h"
#include "planning/choose/gated_exits.h"
#include "planning/choose/node_caches.h"
#include "planning/choose/source_policy.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// Servers that already have the segments usually say so within this time.
constexpr std::chrono::milliseconds kUploadCheckTime{400};
// The wait for a link that should be fast, or while the runner from before an edit gives results.
constexpr std::chrono::seconds kUploadPatience{2};
// Beyond the deadline. The request of a rehearsal meets cold engines, and has no share of the gateway.
constexpr std::chrono::seconds kRehearsalGrace{10};

// The task then skips the upload, and so keeps its reservation on the gateway until the new route works.
bool is_rehearsed(const TaskRun& run, const TaskRunner::SourcePlan& way) {
  const auto refusal = run.refusals.find(way.path.server);
  return refusal != run.refusals.end() && refusal->second.has_passed &&
         std::ranges::count(refusal->second.place.ways, way.plan, &TaskRunner::SourcePlan::plan) > 0;
}

}  // namespace

Status push_segments(const FleetTask& task, const LoadedModel& loaded, const FittedVariants& fitted, const Place& place,
                     TaskUploads::Work work, ClientPool& clients, const CancelToken& cancel) {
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
    if (work == TaskUploads::Work::kUpload) {
      const auto push = [&](ClusterClient& client) -> Status {
        TIDELINE_CHECK_OK(client.push(runs->model, runs->chain, way.plan, cancel, {}, gates.exits, gates.caches));
        return {};
      };
      TIDELINE_CHECK_OK(clients.lend(cluster, push));
    } else {
      // What it installs ends with its session.
      ClusterClient client(clients.transport(), cluster);
      TIDELINE_CHECK_OK(client.deploy(runs->model, runs->chain, way.plan, cancel, {}, way.shares, gates.exits, gates.caches));
      const Nanos timeout = std::chrono::duration_cast<Nanos>(task.deadline) + kRehearsalGrace;
      TIDELINE_TRY(const std::vector<Tensor> request, synthetic_request(*runs));
      const auto ran = client.run(views_of(request), {.timeout = timeout, .cancel = cancel});
      if (ran) continue;
      // A server that is only full has taken the plan, and its queue decides what the task gets.
      const Error& error = ran.error();
      if (error.reason != ErrorReason::kShed || error.node != cluster.nodes[way.path.server].name) return error;
    }
  }
  return {};
}

bool TaskUploads::is_slow(const ManagedTask& task) const {
  if (!wanted_.setup().execution.fails_over) return false;
  const Cluster& cluster = *task.assigned.place->cluster;
  const LoadedModel& model = *wanted_.model_of(task.task)->inputs.loaded;
  return std::ranges::any_of(task.assigned.plan.routes, [&](const TaskRoute& route) {
    const std::size_t link = link_between(cluster, route.gateway, route.server);
    // A budget is meant for narrow links, which a tunnel or a relay on this host would hide.
    return link != SitePath::kNoLink && (task.task.max_loss || cluster.links[link].monthly_bytes > 0 ||
                                         is_slow_upload(cluster, cluster.links[link], weight_bytes_of(model)));
  });
}

bool TaskUploads::is_remote(const ManagedTask& task) const {
  const std::vector<Node>& nodes = wanted_.cluster().nodes;
  const auto leaves_host = [&](const TaskRoute& route) { return nodes[route.gateway].host != nodes[route.server].host; };
  return task.assigned.place && (std::ranges::any_of(task.assigned.plan.routes, leaves_host) || is_slow(task));
}

bool TaskUploads::is_held(const ManagedTask& task) const {
  return std::ranges::any_of(task.assigned.plan.routes,
                             [&](const TaskRoute& route) { return speed_.data_budget().holds(route.gateway, route.server); });
}

void TaskUploads::cancel(const CancelToken& transfer) {
  if (!endings_.post([transfer] { transfer.cancel(); })) transfer.cancel();
}

void TaskUploads::drop(ManagedTask& task) {
  if (const std::unique_ptr<SegmentUpload> upload = std::move(task.run.upload)) cancel(upload->cancel);
}

void TaskUploads::begin(ManagedTask& task, std::vector<Plan> plans) {
  TaskRun& run = task.run;
  const bool is_first = !run.predecessor && run.life.deployed_at == SteadyTime();
  Nanos timeout = is_slow(task) && !run.predecessor ? Nanos(kUploadCheckTime) : kUploadPatience;
  const auto has_responded = [&](const TaskRoute& route) { return health_.probes().status(route.server).has_value(); };
  const bool may_take_long = is_slow(task) || !std::ranges::all_of(task.assigned.plan.routes, has_responded);
  if (is_held(task) || run.runs_locally() || (is_first && may_take_long)) timeout = Nanos(0);
  // A task without routes does not wait again for each new plan.
  const SteadyTime local_at = run.awaits_upload() && !run.runner ? run.upload->local_at : wanted_.setup().clock->now() + timeout;
  drop(task);
  run.upload = std::make_unique<SegmentUpload>();
  run.upload->plans = std::move(plans);
  run.upload->local_at = local_at;
  log_decision("task '{}': its model is uploaded before the deployment", task.name());
}

void TaskUploads::follow(ManagedTask& task) {
  TaskRun& run = task.run;
  const std::optional<Place>& place = task.assigned.place;
  if (!place || (run.attempt && !run.upload)) return;
  if (place->local.empty() || !is_remote(task)) return drop(task);
  // Over a held link, nothing is installed that does not run already.
  const bool is_link_held = is_held(task);
  const std::vector<TaskRunner::SourcePlan>& known = is_link_held ? run.deployed.ways : run.proven;
  bool is_ready = !is_link_held || (run.runner && !run.life.is_lost && !run.life.failing_since);
  std::vector<Plan> plans;
  for (const TaskRunner::SourcePlan& way : place->ways) {
    if (way.terms.share <= 0) continue;
    plans.push_back(way.plan);
    if (!is_link_held && is_rehearsed(run, way)) continue;
    if (way.is_offloaded() && std::ranges::count(known, way.plan, &TaskRunner::SourcePlan::plan) == 0) is_ready = false;
  }
  if (is_ready && !(is_link_held && run.awaits_upload() && run.upload->plans == plans)) return drop(task);
  if (!run.upload || run.upload->plans != plans || (is_link_held && run.upload->is_done && run.life.failing_since))
    begin(task, std::move(plans));
  const SteadyTime now = wanted_.setup().clock->now();
  SegmentUpload& upload = *run.upload;
  if (upload.is_done) return;
  if (!upload.needs_local && !run.attempt && now >= upload.local_at) upload.needs_local = !can_keep_routes(task);
  if (!upload.attempt.valid() && now >= upload.retry_at && !is_link_held)
    upload.attempt = send(task.task, *place, Work::kUpload, upload.cancel);
}

std::optional<Error> TaskUploads::take_outcome(ManagedTask& task) const {
  SegmentUpload* const upload = task.run.upload.get();
  if (upload == nullptr || !upload->attempt.valid() || upload->attempt.wait_for(Nanos(0)) != std::future_status::ready)
    return std::nullopt;
  const Status sent = upload->attempt.get();
  const SteadyTime now = wanted_.setup().clock->now();
  log_decision("task '{}': its upload {}", task.name(), sent ? "is complete" : "has failed: " + sent.error().message);
  // The deployment may find a way around any other error, and otherwise reports it.
  upload->is_done = sent || !is_offline(sent.error());
  if (upload->is_done) return !sent && is_store_full(sent.error()) ? std::optional(sent.error()) : std::nullopt;
  upload->local_at = now;
  upload->retry_at = now + lifecycle::kRedeployDelay;
  if (!upload->failing_since) upload->failing_since = now;
  return now - *upload->failing_since >= lifecycle::kRetryTime ? std::optional(sent.error()) : std::nullopt;
}

std::future<Status> TaskUploads::send(const FleetTask& task, const Place& place, Work work, const CancelToken& cancel) {
  if (const auto& simulated = wanted_.setup().send)
    return simulated(place.ways.front().plan, work == Work::kRehearse ? std::optional(place.ways.front().shares) : std::nullopt);
  const auto outcome = std::make_shared<std::promise<Status>>();
  std::future<Status> result = outcome->get_future();
  const bool is_posted =
      transfers_.post([this, outcome, task, model = wanted_.model_of(task),
                       fitted = fitted_variants_of(wanted_.fleet(), wanted_.models(), task.model), place, work, cancel] {
        Status sent;
        guarded("uploading a model",
                [&] { sent = push_segments(task, *model->inputs.loaded, fitted, place, work, clients_, cancel); });
        outcome->set_value(std::move(sent));
        wakeup_.notify();
      });
  // Without a thread, the deployment does the work itself.
  if (!is_posted) outcome->set_value({});
  return result;
}

// REQUIRES: the task is not being deployed.
bool TaskUploads::can_keep_routes(const ManagedTask& task) const {
  const TaskRun& run = task.run;
  // The reservations of a plan on the gateway alone may be promised to other tasks by now. An edit does not wait for an upload.
  if (run.predecessor || (run.runner && std::ranges::none_of(run.deployed.ways, &TaskRunner::SourcePlan::is_offloaded)))
    return false;
  if (std::ranges::any_of(run.deployed.ways, [&](const auto& way) { return is_withdrawn(task.task, way.plan); })) return false;
  if (run.runner) {
    const SiteFacts facts = speed_.facts();
    return !run.life.is_lost && !is_held(task) && !is_route_down(facts, task) &&
           !(is_route_slow(facts, task) && task.io.traffic->is_late());
  }
  // A node that reads the camera may still be running the plan of an earlier coordinator.
  return task.io.cameras && !task.io.is_paused && task.io.tally->counters().requests > 0 &&
         task.io.traffic->silence() < task.result_interval();
}

void TaskUploads::reclaim_shares(const std::vector<std::size_t>& nodes) const {
  for (const auto& task : wanted_.tasks()) {
    const std::vector<std::size_t>& held = task->run.runner ? task->run.deployed.nodes : task->assigned.nodes;
    if (task->run.awaits_upload() && std::ranges::find_first_of(held, nodes) != held.end()) task->run.upload->needs_local = true;
  }
}

}  // namespace tideline::fleet
