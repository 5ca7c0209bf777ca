#include "control/coordinator/tasks/task_refusals.h"

#include <algorithm>
#include <utility>

#include "core/base/error_kinds.h"
#include "core/base/refusals.h"

namespace tideline::fleet {
namespace {

// A full store may have taken most of the model first. The link then rests for so many times the duration of that upload.
constexpr int kUploadRest = 20;
constexpr std::chrono::hours kUploadRestMax{6};
// The longest delay for a task that cannot run meanwhile.
constexpr std::chrono::seconds kStoppedRetryMax{10};
// Longer than the silence after which probes report an outage.
constexpr Millis kServerCheckDelay{8000};
// For so long a task may depend on a gateway that others have reserved. A server that has the model confirms that sooner.
constexpr std::chrono::seconds kUnreservedTimeMax{2};
// In deadlines and periods. SiteSpeed ends the silence of an idle source sooner.
constexpr double kSilentIntervals = 2.5;

bool is_planned_on(const TaskRunner::SourcePlan& way, std::size_t node) {
  return way.terms.share > 0 && (way.path.gateway == node || way.path.server == node);
}

// A share that was planned for a slower node may never fit, so rehearsing it would keep the task away for good.
bool is_outdated(const NodeRefusal& refusal, std::size_t node, const Cluster& whole, const Outage& basis) {
  const auto& planned = refusal.place.cluster;
  if (!planned || node >= planned->nodes.size() || !lacks_capacity(refusal.cause)) return false;
  const auto slow = basis.slow.find(SiteResource::engine(node));
  return planned->nodes[node].slowdown > whole.nodes[node].slowdown * (slow == basis.slow.end() ? 1 : slow->second.factor);
}

}  // namespace

std::optional<std::size_t> failed_node(const Error& error, const Cluster& cluster) {
  const std::size_t node = node_index(cluster, error.node);
  return node < cluster.nodes.size() ? std::optional(node) : std::nullopt;
}

std::vector<std::size_t> TaskRefusals::suspects(const ManagedTask& task, const Place& place, const Error& error) const {
  const bool is_tiled = !task.task.may_cut() || place.ways.front().plan.tiling;
  if (!wanted_.setup().execution.fails_over || is_tiled || place.is_local) return {};
  FleetTask without_them = task.task;
  const auto avoids = [&](std::size_t node) {
    return std::ranges::any_of(place.ways, [&](const auto& way) { return is_planned_on(way, node); }) &&
           avoid_node(wanted_.fleet(), without_them, node);
  };
  const std::optional<std::size_t> named = failed_node(error, wanted_.cluster());
  if (named && avoids(*named)) return {*named};
  // A gateway that is full or lacks a feature, or this process, would fail without the servers too.
  if (error.code == ErrorCode::kOverloaded || (is_permanent(error) && error.reason != ErrorReason::kNextNotAllowed)) return {};
  std::vector<std::size_t> servers;
  for (const TaskRunner::SourcePlan& way : place.ways)
    if (way.is_offloaded() && avoids(way.path.server)) servers.push_back(way.path.server);
  return servers;
}

void TaskRefusals::add(ManagedTask& task, const Place& place, std::size_t node, const Error& cause) {
  const auto [entry, is_new] = task.run.refusals.try_emplace(node);
  NodeRefusal& refusal = entry->second;
  cancel_rehearsal(refusal);
  refusal.cause = cause;
  refusal.is_active = true;
  refusal.has_passed = false;
  refusal.place = {.ways = {}, .nodes = {}, .cluster = place.cluster};
  for (TaskRunner::SourcePlan way : place.ways) {
    if (!is_planned_on(way, node)) continue;
    // The server has the model by now, so the route can use its unreserved capacity as a standby.
    if (is_share_refused(cause) && way.path.gateway != node &&
        std::ranges::count(task.run.proven, node, [](const auto& known) { return known.path.server; }) == 0)
      task.run.proven.push_back(way);
    // The other nodes have the reservations of the plan that runs meanwhile.
    std::erase_if(way.shares, [&](const auto& share) { return share.first != wanted_.node_name(node); });
    refusal.place.ways.push_back(std::move(way));
  }
  schedule(refusal);
  // A node that is only full may still run an earlier route as a standby.
  if (cause.code != ErrorCode::kOverloaded)
    std::erase_if(task.run.proven, [&](const auto& way) { return way.path.gateway == node || way.path.server == node; });
  log(is_new ? LogLevel::kWarning : LogLevel::kDebug, printable(fmt::format("task '{}' is planned without node '{}' for now: {}",
                                                                            task.name(), wanted_.node_name(node), cause.message),
                                                                kLogLineBytesMax));
}

void TaskRefusals::schedule(NodeRefusal& refusal) const {
  refusal.tried_at = now();
  refusal.retry_at = now() + refusal.backoff.next();
}

void TaskRefusals::take_rehearsal(const ManagedTask& task, std::size_t node, NodeRefusal& refusal) const {
  const Status outcome = refusal.rehearsal.get();
  log_decision("task '{}': its rehearsal on node '{}' {}", task.name(), wanted_.node_name(node),
               outcome ? "has succeeded" : "has failed: " + outcome.error().message);
  // Another failure may be the rehearsal's own, as on a gateway without the memory for two plans. Only a deployment can tell.
  refusal.is_active = !outcome && (is_offline(outcome.error()) || outcome.error().message == refusal.cause.message ||
                                   (failed_node(outcome.error(), wanted_.cluster()) == node &&
                                    (!is_permanent(outcome.error()) || is_permanent(refusal.cause))));
  refusal.has_passed = static_cast<bool>(outcome);
  if (!refusal.is_active) return;
  const Nanos took = now() - refusal.tried_at;
  refusal.cause = outcome.error();
  schedule(refusal);
  if (is_store_full(refusal.cause))
    refusal.retry_at = std::max(refusal.retry_at, now() + std::min<Nanos>(kUploadRest * took, kUploadRestMax));
}

bool TaskRefusals::follow(ManagedTask& task) {
  bool has_available_node = false;
  for (auto& [node, refusal] : task.run.refusals) {
    if (!refusal.is_active) continue;
    const auto is_silent = [&](const auto& way) { return crosses_outage(speed_.facts().seen, way.path.nodes()); };
    const auto is_held = [&](const auto& way) { return speed_.data_budget().holds(way.path.gateway, way.path.server); };
    const bool is_urgent = !task.assigned.place && !is_store_full(refusal.cause) && now() - refusal.tried_at >= kStoppedRetryMax;
    if (std::ranges::any_of(refusal.place.ways, is_silent)) {
      // The outage explains a lost connection. Otherwise the rehearsal waits, unless the task has other ways to the node.
      refusal.is_active = !is_offline(refusal.cause) && speed_.facts().seen.dead.contains(node);
      // A task that ran there without a reservation needs a new place afterwards.
      if (task.assigned.is_unreserved) refusal.is_active = false;
      cancel_rehearsal(refusal);
    } else if (is_outdated(refusal, node, wanted_.cluster(), speed_.facts().basis)) {
      refusal.is_active = false;
      cancel_rehearsal(refusal);
    } else if (refusal.rehearsal.valid()) {
      if (refusal.rehearsal.wait_for(Nanos(0)) == std::future_status::ready) take_rehearsal(task, node, refusal);
    } else if ((now() >= refusal.retry_at || is_urgent) && std::ranges::none_of(refusal.place.ways, is_held)) {
      refusal.tried_at = now();
      refusal.rehearsal = uploads_.send(task.task, refusal.place, TaskUploads::Work::kRehearse, refusal.cancel);
    }
    has_available_node = has_available_node || !refusal.is_active;
  }
  return has_available_node;
}

std::optional<std::size_t> TaskRefusals::sole_server(const ManagedTask& task) const {
  const TaskRun& run = task.run;
  const TaskPlacement& routes = task.assigned.plan.routes;
  if (!wanted_.setup().execution.fails_over || !task.assigned.place || routes.empty() || !task.task.devices.empty())
    return std::nullopt;
  if (!run.runner || run.runs_locally() || run.awaits_upload() || !task.has_second_route()) return std::nullopt;
  const std::size_t server = routes.front().server;
  const auto leads_there = [&](const TaskRoute& route) {
    return route.server == server && route.gateway != server && !speed_.data_budget().holds(route.gateway, server);
  };
  return std::ranges::all_of(routes, leads_there) ? std::optional(server) : std::nullopt;
}

std::optional<Error> TaskRefusals::check_server(ManagedTask& task) {
  std::optional<NodeRefusal>& check = task.run.server_check;
  const std::optional<std::size_t> server = sole_server(task);
  const bool awaits_model = task.assigned.place && task.run.awaits_upload() && task.run.upload->needs_local;
  const auto detour = server ? task.io.traffic->detour() : std::nullopt;
  const Millis without = awaits_model ? now() - task.run.upload->local_at : detour.value_or(TaskTraffic::Detour()).unanswered;
  const bool is_silent = server && task.io.traffic->silence() >= kSilentIntervals * task.result_interval();
  const bool is_starved = (without >= kUnreservedTimeMax || is_silent) && speed_.is_starved(task);
  if (!server || (without < kServerCheckDelay && !is_starved)) {
    if (check) cancel_rehearsal(*check);
    check.reset();
    if (!is_starved) return std::nullopt;
    // No rehearsal could pass yet. That of the refusal continues the upload.
    const Error cause{ErrorCode::kDeadlineExceeded, "its model is not installed there yet"};
    return suspects(task, *task.assigned.place, cause).empty() ? std::nullopt : std::optional(cause);
  }
  if (!check) check.emplace();
  if (!check->rehearsal.valid() && now() >= check->retry_at) {
    Place place = *task.assigned.place;
    // The running plan holds them.
    for (TaskRunner::SourcePlan& way : place.ways) way.shares.clear();
    check->rehearsal = uploads_.send(task.task, place, TaskUploads::Work::kRehearse, check->cancel);
  }
  if (!check->rehearsal.valid() || check->rehearsal.wait_for(Nanos(0)) != std::future_status::ready) return std::nullopt;
  const Status outcome = check->rehearsal.get();
  schedule(*check);
  if (outcome) return std::nullopt;
  const bool is_refusal = is_offline(outcome.error()) ? std::max(without, task.io.traffic->silence()) >= kServerCheckDelay
                                                      : failed_node(outcome.error(), wanted_.cluster()) == server;
  return is_refusal ? std::optional(outcome.error()) : std::nullopt;
}

void TaskRefusals::cancel_rehearsal(NodeRefusal& refusal) {
  if (std::exchange(refusal.rehearsal, {}).valid()) uploads_.cancel(std::exchange(refusal.cancel, CancelToken()));
}

void TaskRefusals::note_success(ManagedTask& task, const Place& place) {
  std::erase_if(task.run.refusals, [&](const auto& entry) {
    return !entry.second.is_active &&
           std::ranges::any_of(place.ways, [&](const auto& way) { return is_planned_on(way, entry.first); });
  });
}

void TaskRefusals::clear(ManagedTask& task) {
  for (auto& [node, refusal] : task.run.refusals) cancel_rehearsal(refusal);
  task.run.refusals.clear();
  if (task.run.server_check) cancel_rehearsal(*task.run.server_check);
}

}  // namespace tideline::fleet
