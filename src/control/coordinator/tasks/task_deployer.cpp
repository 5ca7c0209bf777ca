#include "control/coordinator/tasks/task_deployer.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/budget_keeper.h"
#include "control/coordinator/planning/task_places.h"
#include "control/coordinator/stepping.h"
#include "control/tasks/posted_frames.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/refusals.h"
#include "core/platform/open_files.h"
#include "models/tiles/tile_crew.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// Each deployment and each upload holds one segment in memory.
constexpr std::size_t kDeploymentsAtOnce = 8;
// Each runner that ends may wait for a node that hangs.
constexpr std::size_t kEndingsAtOnce = 16;

Error out_of_resources() { return {ErrorCode::kOverloaded, "out of memory or threads; retrying"}; }

bool has_new_orders(const ManagedTask& task) { return task.run.runner && task.io.cameras && task.io.cameras->has_new_orders(); }

bool has_same_ends(const TaskRunner::SourcePlan& a, const TaskRunner::SourcePlan& b) {
  return a.source == b.source && a.path.server == b.path.server;
}

// Whether the edited task may keep something on its source that the previous one sends.
bool is_more_private(const FleetTask& previous, const FleetTask& next) {
  return next.keep_on_source > previous.keep_on_source || (next.parties && next.parties != previous.parties) ||
         (next.keeps_raw_input() && !previous.keeps_raw_input());
}

// The cluster of a plan lacks the links that it counts as down, and a standby may take one of them.
std::shared_ptr<const Cluster> with_standby_links(const Place& place, const Cluster& whole) {
  std::shared_ptr<const Cluster> cluster = place.cluster;
  for (const TaskRunner::SourcePlan& way : place.ways)
    for (const auto& [from, to] : {std::pair(way.path.source, way.path.gateway), std::pair(way.path.gateway, way.path.server)}) {
      const std::size_t link = link_between(whole, from, to);
      if (link == SitePath::kNoLink || link_between(*cluster, from, to) != SitePath::kNoLink) continue;
      auto wider = std::make_shared<Cluster>(*cluster);
      wider->links.push_back(whole.links[link]);
      std::ranges::sort(wider->links, {}, [](const Link& one) { return std::pair(one.from, one.to); });
      cluster = std::move(wider);
    }
  return cluster;
}

// What a deployment needs on its own thread.
struct DeployJob {
  std::shared_ptr<DeployAttempt> attempt;
  TaskRunner::Setup setup;
  TaskRunner::Change change;
  std::optional<SourceTiming> timing;  // If it is empty, the runner is not started.
  std::shared_ptr<TaskTally> tally;
  std::vector<std::size_t> previous_nodes;
  bool keeps_accounts = false;  // Nodes then count the predecessor's share and the new one once.

  // Returns whether there was a predecessor.
  bool drain_predecessor() const {
    const auto predecessor = std::move(attempt->predecessor);
    if (predecessor) predecessor->drain();
    return predecessor != nullptr;
  }

  bool is_predecessor_in_the_way(const Error& error) const {
    if (!attempt->predecessor || !lacks_capacity(error)) return false;
    const std::optional<std::size_t> node = failed_node(error, *change.cluster);
    if (node && keeps_accounts && is_share_refused(error)) return false;
    return !node || std::ranges::count(previous_nodes, *node) > 0;
  }

  Status install() const {
    if (attempt->cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (attempt->runner) return attempt->runner->change(change, attempt->cancel);
    TIDELINE_TRY(attempt->runner, TaskRunner::deploy(setup, change, attempt->cancel));
    if (drain_predecessor()) attempt->runner->skip_frame();
    // Failures at an earlier place say nothing about this one.
    tally->begins();
    // A runner paces its frames by the real clock.
    return timing ? attempt->runner->start(real_clock().now(), *timing) : Status();
  }

  Status run() const {
    try {
      Status installed = install();
      if (!installed && is_predecessor_in_the_way(installed.error())) (void)drain_predecessor();
      return installed;
    } catch (const std::exception&) {
      report_exception("deploying a task");
      return out_of_resources();
    }
  }
};

}  // namespace

TaskDeployer::TaskDeployer(const WantedFleet& wanted, const SiteHealth& health, const SiteSpeed& speed, TaskIo& io,
                           const BudgetKeeper& budgets, Transport& transport, Wakeup& wakeup)
    : wanted_(wanted),
      health_(health),
      speed_(speed),
      io_(io),
      budgets_(budgets),
      transport_(transport),
      wakeup_(wakeup),
      tile_pool_(std::make_shared<TilePool>()),
      deployments_(threads_unless_stepped(wanted.setup().is_stepped, kDeploymentsAtOnce)),
      transfers_(kDeploymentsAtOnce),
      endings_(threads_unless_stepped(wanted.setup().is_stepped, kEndingsAtOnce)),
      uploads_(wanted, health, speed, io.clients(), wakeup, transfers_, endings_),
      refusals_(wanted, speed, uploads_) {}

lifecycle::Action TaskDeployer::handle(ManagedTask& task, const lifecycle::Event& event) {
  lifecycle::Transition transition = lifecycle::step(task.run.life, event, now());
  const lifecycle::State before = std::exchange(task.run.life, std::move(transition.next));
  if (logs(LogLevel::kDebug) && (task.run.life.phase != before.phase || transition.action == lifecycle::Action::kCancel))
    log_decision("task '{}': {} -> {} on {}{}{}", task.name(), to_string(before.phase), to_string(task.run.life.phase),
                 lifecycle::to_string(event), transition.rule.empty() ? "" : "; ", transition.rule);
  switch (transition.action) {
    case lifecycle::Action::kNone:
    case lifecycle::Action::kReport: break;
    case lifecycle::Action::kDeploy: try { deploy(task, before);
      } catch (const std::exception&) {
        // No attempt has started, so the task must not wait for one.
        if (!task.run.attempt) task.run.life = before;
        throw;
      }
      break;
    case lifecycle::Action::kCancel: cancel_attempt(task); break;
    case lifecycle::Action::kStop: release_task(task); break;
  }
  return transition.action;
}

void TaskDeployer::assign(ManagedTask& task, bool has_other_nodes) {
  handle(task, lifecycle::Assigned{.has_other_nodes = has_other_nodes});
  uploads_.follow(task);
}

Place TaskDeployer::ready_part(const ManagedTask& task, bool falls_back) const {
  const TaskRun& run = task.run;
  const Place& place = *task.assigned.place;
  const bool is_local = !place.local.empty() && (falls_back || (run.awaits_upload() && run.upload->needs_local));
  Place ready{
      .ways = {}, .nodes = is_local ? std::vector<std::size_t>() : place.nodes, .cluster = place.cluster, .is_local = is_local};
  const auto is_usable = [&](const TaskRunner::SourcePlan& way) {
    const auto is_among = [&](const auto& ways) { return std::ranges::count(ways, way.plan, &TaskRunner::SourcePlan::plan) > 0; };
    const bool is_held = speed_.data_budget().holds(way.path.gateway, way.path.server);
    return is_among(run.proven) && !crosses_outage(health_.seen(), way.path.nodes()) && (!is_held || is_among(run.deployed.ways));
  };
  for (const TaskRunner::SourcePlan& way : is_local ? place.local : place.ways) {
    const bool is_server_standby = way.is_offloaded() && way.terms.share <= 0;
    if (is_server_standby && !is_usable(way)) continue;
    if (is_server_standby || is_local) std::ranges::copy(way.path.nodes(), std::back_inserter(ready.nodes));
    ready.ways.push_back(way);
  }
  return ready;
}

void TaskDeployer::advance(ManagedTask& task) {
  TaskRun& run = task.run;
  if (!task.assigned.place) return stop(task, {.is_refused = task.state() == TaskState::kRefused, .cause = run.life.cause});
  if (run.attempt && !run.attempt->place.is_local) {
    // Other changes, also further nodes, follow the deployment in progress.
    const std::vector<std::size_t> wanted = ready_part(task, false).nodes, &begun = run.attempt->place.nodes;
    if (std::ranges::mismatch(begun, wanted).in1 != begun.end()) handle(task, lifecycle::Superseded{});
  }
  if (run.attempt) return;
  uploads_.follow(task);
  const Place ready = ready_part(task, run.life.falls_back);
  const bool is_current = run.runs_at(ready) && !has_new_orders(task);
  handle(task,
         lifecycle::Checked{.is_current = is_current, .can_deploy = !run.is_on_hold && (!run.awaits_upload() || ready.is_local)});
  // The task's local routes have become its plan, or the reverse, without a deployment.
  if (is_current && std::exchange(run.deployed.is_local, ready.is_local) != ready.is_local) {
    run.computing_nodes = task.assigned.plan.nodes;
    expect_traffic(task);
  }
}

bool TaskDeployer::waits_for_server(const ManagedTask& task) const {
  return uploads_.is_remote(task) && !(task.run.attempt && task.run.attempt->place.is_local);
}

void TaskDeployer::stop(ManagedTask& task, lifecycle::Unassigned why, Requests requests) {
  if (requests == Requests::kDrain) release(std::move(task.run.runner), requests);
  // It has ended for good.
  if (why.cause.code == ErrorCode::kCancelled) refusals_.clear(task);
  handle(task, std::move(why));
}

void TaskDeployer::hand_over(ManagedTask& previous, ManagedTask& next, bool has_new_noise) {
  const auto posted = std::dynamic_pointer_cast<PostedFrames>(previous.io.feed);
  const auto successor = std::dynamic_pointer_cast<PostedFrames>(next.io.feed);
  if (posted && successor && posted != successor)
    posted->hand_over(successor, std::chrono::duration_cast<Nanos>(next.task.deadline) + kGrace);
  if (has_new_noise || is_more_private(previous.task, next.task)) {
    release(std::move(previous.run.runner), Requests::kDrain);
    if (previous.io.cameras) previous.io.cameras->rest();
    next.io.is_paused = true;
    return;
  }
  next.run.predecessor = std::move(previous.run.runner ? previous.run.runner : previous.run.predecessor);
  next.run.deployed.nodes = previous.run.deployed.nodes;
}

void TaskDeployer::expect_traffic(ManagedTask& task) const { task.io.traffic->expect(expected_traffic(speed_.facts(), task)); }

void TaskDeployer::deploy(ManagedTask& task, const lifecycle::State& before) {
  if (!task.io.feed && !task.io.cameras)
    if (const Status opened = io_.open_input(task); !opened) {
      handle(task, lifecycle::InputFailed{opened.error()});
      return;
    }
  task.io.is_paused = false;
  task.io.traffic->expect_change();
  TaskRun& run = task.run;
  const ExecutionOptions& options = wanted_.setup().execution;
  const SiteFacts facts = speed_.facts();
  const ModelInputs& inputs = wanted_.model_of(task.task)->inputs;
  const auto attempt = std::make_shared<DeployAttempt>();
  attempt->place = ready_part(task, before.falls_back);
  attempt->computing_nodes = task.assigned.plan.nodes;
  attempt->runner = run.runner;
  attempt->predecessor = std::move(run.predecessor);
  const bool uploads_slowly = !attempt->place.is_local && uploads_.is_slow(task);
  const SourceTiming timing{
      .number = task.number, .periodic = facts.site.periodic, .in_flight_max = in_flight_max_of(facts.site, facts.profiles)};
  const bool keeps_accounts = attempt->predecessor && attempt->predecessor->has_accounts_of(task.task);
  // Requests finish sooner on the new nodes than behind the queue of a slow one, unless the model must cross a narrow link first.
  const DeployJob job{.attempt = attempt,
                      .setup = {.task = task.task,
                                .with_shares = options.enforces_shares,
                                .fails_over = options.fails_over,
                                .loaded = *inputs.loaded,
                                .inputs = inputs,
                                .feed = task.io.feed,
                                .cameras = task.io.cameras,
                                .transport = transport_,
                                .pool = requests_,
                                .sink = io_.sink_of(task),
                                .crops = io_.feeds().crops_of(task.task),
                                .tile_pool = tile_pool_,
                                .loss_check = budgets_.check_of(task.task.lossy.folder),
                                .fleet = wire::account_named("queue " + io_.owner()),
                                .term = io_.streams().term()},
                      .change = {.ways = attempt->place.ways,
                                 .cluster = with_standby_links(attempt->place, wanted_.cluster()),
                                 .fitted = fitted_variants_of(wanted_.fleet(), wanted_.models(), task.task.model),
                                 .is_lost = before.is_lost,
                                 .working = working_plans(facts, task, attempt->place, !uploads_slowly)},
                      .timing = options.starts_sources ? std::optional(timing) : std::nullopt,
                      .tally = task.io.tally,
                      .previous_nodes = run.deployed.nodes,
                      .keeps_accounts = keeps_accounts};
  const auto outcome = std::make_shared<std::promise<Status>>();
  attempt->result = outcome->get_future();
  // A deployment that uploads slowly must not delay the start or the fail-over of other tasks.
  ThreadPool& pool = uploads_slowly && task.assigned.place->local.empty() && !job.change.working ? transfers_ : deployments_;
  const bool is_posted = pool.post([this, job, outcome] {
    outcome->set_value(job.run());
    wakeup_.notify();
  });
  if (!is_posted) outcome->set_value(out_of_resources());
  run.attempt = attempt;
}

void TaskDeployer::cancel_attempt(ManagedTask& task) {
  (void)endings_.post([attempt = task.run.attempt] { attempt->cancel.cancel(); });
  if (!task.run.life.is_deploying()) task.run.attempt.reset();
}

void TaskDeployer::release_task(ManagedTask& task) {
  TaskRun& run = task.run;
  task.assigned.place.reset();
  if (run.attempt) cancel_attempt(task);
  run.proven.clear();
  uploads_.drop(task);
  release(std::move(run.runner), Requests::kAbandon);
  release(std::move(run.predecessor), Requests::kDrain);
  if (task.state() == TaskState::kDown && run.life.cause.code != ErrorCode::kCancelled) TaskIo::queue_readings(task);
  io_.pause_input(task);
}

void TaskDeployer::release(std::shared_ptr<TaskRunner> runner, Requests requests) {
  if (!runner) return;
  runner->stop();
  // A runner's destructor waits for nodes. If no thread can be started for that, it runs here and takes about a second.
  const auto held = std::make_shared<std::shared_ptr<TaskRunner>>(std::move(runner));
  (void)endings_.post([held, requests] {
    if (requests == Requests::kDrain) (*held)->drain();
    held->reset();
  });
}

TaskDeployer::Results TaskDeployer::take_results() {
  Results results;
  for (const auto& task : wanted_.tasks()) {
    if (refusals_.follow(*task)) results.has_available_node = true;
    std::optional<Error> error = uploads_.take_outcome(*task);
    if (!error) error = refusals_.check_server(*task);
    if (error && task->assigned.place)
      results.failures.push_back(
          {task.get(), *error, *task->assigned.place, refusals_.suspects(*task, *task->assigned.place, *error)});
    if (!task->run.attempt || task->run.attempt->result.wait_for(Nanos(0)) != std::future_status::ready) continue;
    results.has_any = true;
    const auto attempt = std::exchange(task->run.attempt, nullptr);
    if (const Status outcome = attempt->result.get())
      take_success(*task, *attempt);
    else if (std::optional<Failure> failure = take_failure(*task, *attempt, outcome.error()))
      results.failures.push_back(std::move(*failure));
    advance(*task);
  }
  return results;
}

void TaskDeployer::take_success(ManagedTask& task, DeployAttempt& attempt) {
  TaskRun& run = task.run;
  run.runner = std::move(attempt.runner);
  run.deployed = attempt.place;
  run.computing_nodes = attempt.computing_nodes;
  std::erase_if(run.proven, [&](const TaskRunner::SourcePlan& known) {
    const auto is_alike = [&](const auto& way) { return has_same_ends(way, known); };
    const auto replaces = [&](const auto& way) { return way.terms.share > 0 && is_alike(way); };
    return !task.assigned.place || std::ranges::none_of(task.assigned.place->ways, is_alike) ||
           std::ranges::any_of(run.deployed.ways, replaces);
  });
  std::ranges::copy_if(run.deployed.ways, std::back_inserter(run.proven),
                       [](const auto& way) { return way.is_offloaded() && way.terms.share > 0; });
  TaskRefusals::note_success(task, run.deployed);
  run.failure = {};
  handle(task, lifecycle::Deployed{});
  if (wanted_.setup().execution.fails_over) expect_traffic(task);
}

std::optional<TaskDeployer::Failure> TaskDeployer::take_failure(ManagedTask& task, DeployAttempt& attempt, const Error& error) {
  TaskRun& run = task.run;
  const lifecycle::State before = run.life;
  if (lacks_capacity(error) && before.has_failed_for(lifecycle::kOwnSharesTime, now()))
    uploads_.reclaim_shares(attempt.place.nodes);
  if (run.runner) attempt.runner.reset();
  release(std::move(attempt.runner), Requests::kAbandon);
  run.predecessor = std::move(attempt.predecessor);
  run.failure = error;

  const auto may_hold = [&](const TaskRun& holder, const std::optional<std::size_t>& node) {
    return holder.runner && (!node || std::ranges::count(holder.deployed.nodes, *node) > 0);
  };
  const std::optional<std::size_t> named = failed_node(error, wanted_.cluster());
  // A local run ends when its server has loaded the model, and a switch over a slow link can take longer than the retries.
  // A switch that has failed does not count, so two tasks cannot wait for each other.
  const auto may_release = [&](const auto& other) {
    const TaskRun& theirs = other->run;
    const bool is_switching = theirs.life.phase == lifecycle::Phase::kSwitching && !theirs.life.failing_since;
    const bool ends_local_run = theirs.runs_locally() && !theirs.awaits_upload() && !run.runs_locally();
    return other.get() != &task && (is_switching || ends_local_run) && may_hold(theirs, named);
  };
  const auto is_blocked = [&](const auto& other) {
    const TaskRun& theirs = other->run;
    const bool is_failing = theirs.life.failing_since || (other->assigned.plan.admitted && !theirs.runner);
    return other.get() != &task && is_failing && lacks_capacity(theirs.failure) &&
           may_hold(run, failed_node(theirs.failure, wanted_.cluster()));
  };
  const bool has_results = task.io.traffic->silence() < task.result_interval();
  const bool has_local_routes = task.assigned.place && !task.assigned.place->local.empty();
  std::vector<std::size_t> suspects = refusals_.suspects(task, attempt.place, error);
  // A plan without the node would end the only route that works.
  if (has_results && !has_local_routes) std::erase_if(suspects, [&](std::size_t node) { return may_hold(run, node); });
  // A predecessor that has not had to give way still runs on its reservation.
  const bool is_served = run.runs_locally() || (run.predecessor && is_share_refused(error));
  const lifecycle::Action action =
      handle(task, lifecycle::DeployFailed{.error = error,
                                           .is_local = attempt.place.is_local,
                                           .was_cancelled = attempt.cancel.cancelled(),
                                           .has_results = has_results,
                                           .others_may_release = std::ranges::any_of(wanted_.tasks(), may_release),
                                           .can_avoid = !suspects.empty(),
                                           .can_fall_back = has_local_routes && !suspects.empty() && !is_served,
                                           .blocks_others = before.has_failed_for(lifecycle::kRetryTime, now()) &&
                                                            std::ranges::any_of(wanted_.tasks(), is_blocked)});
  log_failure(task, before, error, attempt.place.is_local);
  // Another task has already waited in vain for that node's shares.
  const auto has_found_it_full = [&](const auto& other) {
    const auto refusal = other->run.refusals.find(suspects.front());
    return other.get() != &task && refusal != other->run.refusals.end() && refusal->second.is_active &&
           is_share_refused(refusal->second.cause);
  };
  const bool is_full = is_share_refused(error) && !suspects.empty() && !may_hold(run, named) &&
                       std::ranges::any_of(wanted_.tasks(), has_found_it_full);
  if (action == lifecycle::Action::kNone && !is_full) return std::nullopt;
  return Failure{&task, error, attempt.place, std::move(suspects)};
}

void TaskDeployer::log_failure(ManagedTask& task, const lifecycle::State& before, const Error& error, bool is_local) const {
  if (is_local) {
    if (!lacks_capacity(error) && !before.failing_since)
      log(LogLevel::kInfo, fmt::format("task '{}' cannot run on its gateway: {}", task.name(), error.message));
    return;
  }
  if (task.run.life.has_runner()) return;
  if (before.has_runner())
    log(LogLevel::kInfo, fmt::format("task '{}' stops, because its plan cannot be deployed: {}", task.name(), error.message));
  // Tasks at the limit of open files are retried at once and count as starting, so the news never name them.
  const auto is_at_limit = [&](const Error& cause) { return cause.reason == ErrorReason::kOpenFileLimit; };
  const auto other_is_at_limit = [&](const auto& other) { return other.get() != &task && is_at_limit(other->run.life.cause); };
  if (is_at_limit(error) && !is_at_limit(before.cause) && std::ranges::none_of(wanted_.tasks(), other_is_at_limit))
    log(LogLevel::kWarning, "further tasks cannot start: " + open_file_limit_text());
}

void TaskDeployer::follow_restarts() {
  const std::set<std::size_t> restarted = health_.probes().take_restarted();
  if (restarted.empty()) return;
  const auto has_restarted = [&](std::size_t node) { return restarted.contains(node); };
  for (const auto& task : wanted_.tasks()) {
    TaskRun& run = task->run;
    for (auto& [node, refusal] : run.refusals) {
      if (!has_restarted(node)) continue;
      refusal.retry_at = now();
      refusal.has_passed = false;
    }
    // A restarted node may also take the video that it has refused. The next reload, such as that of a fit, offers it again.
    task->assigned.refused_video = {};
    // The segments may be lost as well, and a deployment that uploads them might leave the task without a route meanwhile.
    std::erase_if(run.proven, [&](const auto& way) { return has_restarted(way.path.server); });
    const bool has_new_server = std::ranges::any_of(task->assigned.plan.routes, has_restarted, &TaskRoute::server);
    if (has_new_server && !run.awaits_upload() && waits_for_server(*task) && !task->assigned.place->local.empty()) {
      uploads_.drop(*task);
      handle(*task, lifecycle::Superseded{});
    }
    if (std::ranges::any_of(run.deployed.nodes, has_restarted)) handle(*task, lifecycle::Lost{});
  }
}

void TaskDeployer::repair() {
  follow_restarts();
  const bool have_links_changed = seen_ != health_.seen() || held_server_ != speed_.data_budget().held_server();
  seen_ = health_.seen();
  held_server_ = speed_.data_budget().held_server();
  for (const auto& task : wanted_.tasks()) {
    TaskRun& run = task->run;
    // Errors that arrive just after a deployment belong to the previous one.
    const Nanos grace = task->io.cameras ? Nanos(lifecycle::kRedeployDelay) : lifecycle::kShareRetryDelay;
    if (run.runner && !run.attempt && !run.life.is_lost && now() - run.life.deployed_at > grace && run.runner->take_lost())
      handle(*task, lifecycle::Lost{});
    if (run.life.is_pending() || run.awaits_upload() || run.runs_locally() || has_new_orders(*task) ||
        (have_links_changed && !run.proven.empty()))
      advance(*task);
  }
}

void TaskDeployer::shut_down(bool is_taken_down) {
  for (const auto& task : wanted_.tasks()) {
    if (!is_taken_down) task->io.is_paused = true;
    // The last frames of a video do not come again.
    const bool has_ended = task->io.feed && task->io.feed->counts().ended;
    stop(*task, {.cause = {ErrorCode::kCancelled, "the coordinator is stopping"}},
         has_ended ? Requests::kDrain : Requests::kAbandon);
  }
  finish();
}

void TaskDeployer::finish() {
  // Runners use the pool of requests until they have ended, so it comes last.
  for (ThreadPool* pool : {&deployments_, &transfers_, &endings_, &requests_}) pool->finish();
}

void TaskDeployer::run_jobs(bool deploys) {
  run_posted_jobs(endings_);
  if (deploys) run_posted_jobs(deployments_);
}

}  // namespace tideline::fleet
