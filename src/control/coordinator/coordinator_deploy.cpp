// Brings each task to its place: installs its plan, and decides what follows a failure.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/budget_keeper.h"
#include "control/coordinator/coordinator.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/open_files.h"
#include "net/client/old_nodes.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// Shares that others give back may be free a little later than they are needed.
constexpr std::chrono::milliseconds kRoomRetry{250};
constexpr std::chrono::seconds kRoomPatience{4};
// By then the routes of the task itself have returned their shares.
constexpr std::chrono::milliseconds kOwnSharesTime{1500};

const Error kShort{ErrorCode::kOverloaded, "[fleet] out of memory or threads; retrying"};

// Those of a plan's nodes without which it gives no results. Thieves are not among them: others compute their tiles.
std::vector<std::size_t> indispensable_nodes(const Cluster& cluster, const FleetTask& task, std::vector<std::size_t> nodes) {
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

}  // namespace

void Coordinator::let_go(std::shared_ptr<TaskRunner> runner, bool drains) {
  if (!runner) return;
  runner->stop();
  // Its end waits for nodes. Without a thread for that it is here that it ends, after a second or so.
  const auto held = std::make_shared<std::shared_ptr<TaskRunner>>(std::move(runner));
  (void)ending_runners_->post([held, drains] {
    if (drains) (*held)->drain();
    held->reset();
  });
}

bool Coordinator::is_route_down(const Task& task) const {
  return crosses_outage(indispensable_nodes(setup_.fleet.cluster, task.task, task.runner_nodes));
}

bool Coordinator::is_route_slow(const Task& task) const {
  return crosses_slowness(indispensable_nodes(setup_.fleet.cluster, task.task, task.runner_nodes));
}

bool Coordinator::crosses_slowness(const std::vector<std::size_t>& nodes) const {
  return std::ranges::any_of(controller_->basis().slow, [&](const auto& slow) {
    return std::ranges::count(nodes, slow.first.from) > 0 && std::ranges::count(nodes, slow.first.to) > 0;
  });
}

std::optional<std::vector<Plan>> Coordinator::working_plans(const Task& task, const Place& next, bool leaves_slow_routes) const {
  leaves_slow_routes = leaves_slow_routes && task.runner_nodes != next.nodes && is_route_slow(task);
  if (!leaves_slow_routes && !is_route_down(task)) return std::nullopt;
  std::vector<Plan> working;
  for (const TaskRunner::SourcePlan& way : task.runner_ways) {
    const bool is_left = leaves_slow_routes && crosses_slowness(way.path.nodes()) &&
                         std::ranges::count(next.ways, way.plan, &TaskRunner::SourcePlan::plan) == 0;
    if (!way.plan.tiling && !is_left && !crosses_outage(way.path.nodes())) working.push_back(way.plan);
  }
  return working;
}

void Coordinator::cancel_deployment(Task& task) {
  (void)ending_runners_->post([unwanted = task.deployment] { unwanted->cancel.cancel(); });
  // A runner has one change at a time.
  if (!task.runner || !task.place) task.deployment.reset();
}

void Coordinator::advance(Task& task) {
  // On the same nodes, what has changed besides follows it.
  if (task.deployment && (!task.place || (!task.deployment->is_local && task.place->nodes != task.deployment->place.nodes)))
    cancel_deployment(task);
  if (task.deployment) return;
  if (!task.place) {
    task.again = {};
    task.interim.reset();
    drop_upload(task);
    let_go(std::move(task.runner));
    let_go(std::move(task.predecessor), true);
    rest(task);
    // Nobody looks at what its camera sees. Standard input comes once, and who asks by HTTP is to hear why there is no answer.
    // A queue goes on filling, and a video continues where it was.
    const FrameOrigin::Kind kind = task.task.frames.kind;
    auto* const queue = dynamic_cast<QueueFeed*>(task.feed.get());
    if (queue != nullptr && (!queue->is_paced() || kind == FrameOrigin::Kind::kCommand)) queue->set_unread();
    const bool is_kept = !task.removed && (queue != nullptr || reads_whole_video(task.task));
    if (kind != FrameOrigin::Kind::kModel && kind != FrameOrigin::Kind::kListen && !is_kept) task.feed.reset();
    return;
  }
  follow_upload(task);
  if (!task.needs_local()) task.interim.reset();
  if (task.needs_local() && !task.interim) task.interim = local_place(task);
  if (task.runs_at(task.interim ? *task.interim : *task.place)) {
    task.failing_since.reset();
    task.again = {};
    if (std::exchange(task.runs_locally, task.interim.has_value()) && !task.runs_locally) {
      task.computing_nodes = task.plan.nodes;
      expect_traffic(task);
    }
    return;
  }
  if (setup_.clock->now() < task.again || is_held_back(task)) return;
  if (!task.runner) {
    // A task that is down keeps its reason until a retry has succeeded.
    if (task.state != TaskState::kDown || task.why.empty()) task.why = "starting";
    task.state = TaskState::kDown;
  }
  if (!task.awaits_upload() || task.interim) begin(task);
}

void Coordinator::begin(Task& task) {
  if (!task.feed && !task.cameras) {
    if (const Status fed = feed(task); !fed) {
      task.state = TaskState::kDown;
      task.why = fed.error().message;
      task.why_code = fed.error().code;
      task.place.reset();
      drop_upload(task);
      let_go(std::move(task.predecessor), true);
      return;
    }
  }
  task.rests = false;
  task.again = {};
  task.traffic->expect({});
  const auto deployment = std::make_shared<Deployment>();
  const bool is_local = task.awaits_upload();
  const bool uploads_slowly = !is_local && has_slow_upload(task);
  deployment->is_local = is_local;
  deployment->place = task.interim.value_or(*task.place);
  deployment->computing_nodes = task.plan.nodes;
  deployment->runner = task.runner;
  deployment->predecessor = std::move(task.predecessor);
  const TaskRunner::Setup setup{.task = task.task,
                                .with_shares = !setup_.trial || setup_.trial->settings.shares,
                                .fails_over = !setup_.trial,
                                .loaded = *models_[task.task.model]->inputs.loaded,
                                .inputs = models_[task.task.model]->inputs,
                                .feed = task.feed,
                                .cameras = task.cameras,
                                .transport = transport_,
                                .pool = *pool_,
                                .sink = sink_of(task),
                                .crops = feeds_.crops_of(task.task),
                                .tile_pool = tile_pool_,
                                .loss_check = budgets_->check_of(task.task.lossy.folder)};
  const SourceTiming timing{
      .number = task.number, .periodic = setup_.fleet.periodic, .in_flight_max = in_flight_max_of(setup_.fleet, setup_.profiles)};
  // Requests are done sooner on the new nodes than behind the queue of a slow one, unless they would cross a narrow link.
  const TaskRunner::Change change{.ways = deployment->place.ways,
                                  .cluster = task.place->cluster,
                                  .fitted = fitted_variants_of(setup_.fleet, models_, task.task.model),
                                  .is_lost = std::exchange(task.is_lost, false),
                                  .working = working_plans(task, deployment->place, !uploads_slowly)};
  // Tasks that wait for an upload must not hold up the start or the fail-over of others.
  ThreadPool& pool = uploads_slowly && !task.upload && !change.working ? *uploading_ : *deploying_;
  const bool is_taken = pool.post([this, deployment, setup, timing, tally = task.tally, change] {
    Status done;
    // Also after a failure: the next attempt may need its shares.
    const auto end_predecessor = [&] {
      const auto predecessor = std::move(deployment->predecessor);
      if (predecessor) predecessor->drain();
      return predecessor != nullptr;
    };
    try {
      if (deployment->cancel.cancelled()) {
        done = Error{ErrorCode::kCancelled, "[fleet] interrupted"};
      } else if (deployment->runner) {
        done = deployment->runner->change(change, deployment->cancel);
      } else if (auto runner = TaskRunner::deploy(setup, change, deployment->cancel)) {
        deployment->runner = std::move(*runner);
        if (end_predecessor()) deployment->runner->skip_frame();
        // What failed elsewhere says nothing of how it is here.
        tally->begins();
        if (!setup_.trial) done = deployment->runner->start(std::chrono::steady_clock::now(), timing);
      } else {
        done = runner.error();
      }
      (void)end_predecessor();
    } catch (const std::exception&) {
      report_exception("deploying a task");
      done = kShort;
    }
    const std::lock_guard lock(mutex_);
    deployment->done = std::move(done);
    has_changed_ = true;
    changed_.notify_all();
  });
  if (!is_taken) deployment->done = kShort;
  task.deployment = deployment;
}

bool Coordinator::take_results() {
  const SteadyTime now = setup_.clock->now();
  bool has_ended = false;
  // Its interim shares become free when its server has loaded the model.
  const auto leaves_gateway = [](const auto& task) { return task->runner && task->runs_locally && !task->awaits_upload(); };
  for (const auto& task : tasks_) {
    if (!task->deployment) continue;
    {
      const std::lock_guard lock(mutex_);
      if (!task->deployment->done) continue;
    }
    has_ended = true;
    const auto deployment = std::exchange(task->deployment, nullptr);
    const Status& done = *deployment->done;
    const bool lacks_room = !done && done.error().code == ErrorCode::kOverloaded;
    if (lacks_room && now - task->failing_since.value_or(now) > kOwnSharesTime) reclaim_shares(deployment->place.nodes);
    // The node may have lost its segments. After a refusal, another upload would only postpone the next plan.
    if (!done && is_offline(done.error()) && !task->awaits_upload()) drop_upload(*task);
    if (done) {
      task->runner = deployment->runner;
      task->runner_nodes = deployment->place.nodes;
      task->runner_ways = deployment->place.ways;
      task->installed = now;
      task->runs_locally = deployment->is_local;
      task->computing_nodes = deployment->computing_nodes;
      if (!setup_.trial && task->runs_locally == task->interim.has_value()) expect_traffic(*task);
      task->state = TaskState::kRunning;
      task->why.clear();
      task->failing_since.reset();
    } else if (deployment->is_local && lacks_room) {
      task->failing_since = task->failing_since.value_or(now);
      task->again = now + (now - *task->failing_since < kRoomPatience ? kRoomRetry : kRedeployDelayMin);
      if (!task->runner) let_go(std::move(deployment->runner));
    } else if (deployment->is_local) {
      task->again = now + kRedeployDelayMin;
      if (task->upload && !std::exchange(task->upload->has_failed_locally, true))
        log(LogLevel::kInfo, fmt::format("task '{}' cannot run on its gateway: {}", task->task.name, done.error().message));
      if (!task->runner) let_go(std::move(deployment->runner));
    } else if (task->runner && task->runs_locally && is_offline(done.error())) {
      task->failing_since = now;
      task->again = now + kRedeployDelayMin;
    } else if (task->runner && lacks_room && !task->runs_locally && std::ranges::any_of(tasks_, leaves_gateway)) {
      task->failing_since = now;
      task->again = now + kRoomRetry;
    } else if (task->runner && now - task->failing_since.value_or(now) < kRoomPatience) {
      // Its requests wait meanwhile. Shares may become free, or a probe finds the node dead and the task moves.
      task->failing_since = task->failing_since.value_or(now);
      task->again = deployment->cancel.cancelled() ? now : now + kRoomRetry;
    } else if (task->runner && done.error().code == ErrorCode::kDisconnected &&
               task->traffic->silence() < task->task.deadline + Millis(1e3 / (task->task.rate_hz * task->present_rate_share()))) {
      // The previous plan or its standby still gives results. Not after a timeout: those results would hide a stuck node.
      task->again = now + kRedeployDelayMin;
    } else {
      if (task->runner)
        log(LogLevel::kInfo,
            fmt::format("task '{}' stops, because its plan cannot be deployed: {}", task->task.name, done.error().message));
      task->runner.reset();
      let_go(std::move(deployment->runner));
      // Such tasks are retried at once and count as starting, so the news never name them.
      const std::string limit = open_file_limit_text();
      const auto is_at_limit = [&](const auto& other) { return other->why.find(limit) != std::string::npos; };
      if (done.error().message.find(limit) != std::string::npos && std::ranges::none_of(tasks_, is_at_limit))
        log(LogLevel::kWarning, "further tasks cannot start: " + limit);
      task->state = TaskState::kDown;
      task->why = done.error().message;
      task->why_code = done.error().code;
      if (!drop_refused_video(*task, done.error())) avoid_old_node(*task, done.error());
      if (lacks_room && now - task->failing_since.value_or(now) < kRoomPatience) {
        task->failing_since = task->failing_since.value_or(now);
        task->again = now + kRoomRetry;
      } else {
        task->failing_since.reset();
        task->place.reset();
      }
    }
    advance(*task);
  }
  return has_ended;
}

void Coordinator::avoid_old_node(Task& task, const Error& refusal) const {
  const std::optional<std::size_t> node = too_old_node(refusal, setup_.fleet.cluster);
  if (!node ||
      std::ranges::count(task.task.avoided, *node) + std::ranges::count(task.task.sources, *node, &FleetSource::node) > 0)
    return;
  task.task.avoided.push_back(*node);
  task.home.reset();
  log(LogLevel::kWarning, fmt::format("task '{}' avoids a node where it can: {}", task.task.name, refusal.message));
}

void Coordinator::mend() {
  const std::set<std::size_t> restarted = watch_->take_restarted();
  const SteadyTime now = setup_.clock->now();
  for (const auto& task : tasks_) {
    // It may have been updated. One that could not profile the model is used once it has.
    std::erase_if(task->task.avoided, [&](std::size_t node) {
      return restarted.contains(node) && setup_.profiles.of[task->task.model][node] != nullptr;
    });
    const auto has_restarted = [&](std::size_t node) { return restarted.contains(node); };
    const bool was_lost = task->is_lost;
    if (task->runner && !task->deployment)
      task->is_lost = was_lost || std::ranges::any_of(task->runner_nodes, has_restarted) ||
                      (now - task->installed > (task->cameras ? kRedeployDelayMin : kRoomRetry) && task->runner->take_lost());
    // The segments may be lost as well, and a deployment that uploads them might have no route meanwhile.
    const bool uploads_again =
        task->upload && !task->awaits_upload() &&
        (std::ranges::any_of(task->nodes, has_restarted) || (task->is_lost && !was_lost && !task->failing_since));
    if (uploads_again) drop_upload(*task);
    if (uploads_again && task->deployment) cancel_deployment(*task);
    // Also those that wait for room.
    if (task->is_lost || task->failing_since || task->again != SteadyTime() || task->awaits_upload() || task->interim ||
        uploads_again)
      advance(*task);
  }
}

}  // namespace tideline::fleet
