#include "control/coordinator/tasks/task_deployer.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/budget_keeper.h"
#include "control/coordinator/planning/task_places.h"
#include "control/coordinator/stepping.h"
#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/platform/open_files.h"
#include "models/tiles/tile_crew.h"

namespace tideline::fleet {
namespace {

// Each deployment and each upload holds one segment in memory.
constexpr std::size_t kDeploymentsAtOnce = 8;
// Each runner that ends may wait for a node that hangs.
constexpr std::size_t kEndingsAtOnce = 16;
// By then the task's own previous routes have released their shares, so another task must hold the missing ones.
constexpr std::chrono::milliseconds kOwnSharesTime{1500};

Error out_of_resources() { return {ErrorCode::kOverloaded, "[fleet] out of memory or threads; retrying"}; }

bool has_new_orders(const ManagedTask& task) { return task.run.runner && task.io.cameras && task.io.cameras->has_new_orders(); }

// What a deployment needs on its own thread.
struct DeployJob {
  std::shared_ptr<DeployAttempt> attempt;
  TaskRunner::Setup setup;
  TaskRunner::Change change;
  std::optional<SourceTiming> timing;  // If it is empty, the runner is not started.
  std::shared_ptr<TaskTally> tally;

  // Returns whether there was a predecessor.
  bool drain_predecessor() const {
    const auto predecessor = std::move(attempt->predecessor);
    if (predecessor) predecessor->drain();
    return predecessor != nullptr;
  }

  Status install() const {
    if (attempt->cancel.cancelled()) return Error{ErrorCode::kCancelled, "[fleet] interrupted"};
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
      // After a failure too, since the next attempt may need the predecessor's shares.
      (void)drain_predecessor();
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
      uploads_(wanted, speed, transport, wakeup, transfers_, endings_) {}

void TaskDeployer::handle(ManagedTask& task, const lifecycle::Event& event) {
  lifecycle::Transition transition = lifecycle::step(task.run.life, event, now());
  const lifecycle::State before = std::exchange(task.run.life, std::move(transition.next));
  if (logs(LogLevel::kDebug) && (task.run.life.phase != before.phase || transition.action == lifecycle::Action::kCancel))
    log_decision("task '{}': {} -> {} on {}{}{}", task.name(), to_string(before.phase), to_string(task.run.life.phase),
                 lifecycle::to_string(event), transition.rule.empty() ? "" : "; ", transition.rule);
  switch (transition.action) {
    case lifecycle::Action::kNone: break;
    case lifecycle::Action::kDeploy: try { deploy(task, before.is_lost);
      } catch (const std::exception&) {
        // No attempt has started, so the task must not wait for one.
        if (!task.run.attempt) task.run.life = before;
        throw;
      }
      break;
    case lifecycle::Action::kCancel: cancel_attempt(task); break;
    case lifecycle::Action::kStop: release_task(task); break;
  }
}

void TaskDeployer::assign(ManagedTask& task, bool has_other_nodes) {
  handle(task, lifecycle::Assigned{.has_other_nodes = has_other_nodes});
  task.run.interim.reset();
  uploads_.follow(task);
}

void TaskDeployer::advance(ManagedTask& task) {
  TaskRun& run = task.run;
  const std::optional<Place>& place = task.assigned.place;
  if (!place) return stop(task, {.is_refused = task.state() == TaskState::kRefused, .cause = run.life.cause});
  // On the same nodes, other changes follow the deployment in progress.
  if (run.attempt && !run.attempt->is_local && place->nodes != run.attempt->place.nodes) handle(task, lifecycle::Superseded{});
  if (run.attempt) return;
  uploads_.follow(task);
  if (!run.needs_local()) run.interim.reset();
  if (run.needs_local() && !run.interim) run.interim = local_place(speed_.facts(), task, wanted_.tasks());
  const bool ran_locally = run.life.runs_locally;
  handle(task, lifecycle::Checked{.is_current = run.runs_at(run.interim ? *run.interim : *place) && !has_new_orders(task),
                                  .is_local = run.interim.has_value(),
                                  .can_deploy = !run.is_on_hold && (!run.awaits_upload() || run.interim)});
  // The task's local routes have become its plan, without a deployment.
  if (ran_locally && !run.life.runs_locally) {
    run.computing_nodes = task.assigned.plan.nodes;
    expect_traffic(task);
  }
}

void TaskDeployer::stop(ManagedTask& task, lifecycle::Unassigned why, Requests requests) {
  if (requests == Requests::kDrain) release(std::move(task.run.runner), requests);
  handle(task, std::move(why));
}

void TaskDeployer::hand_over(ManagedTask& previous, ManagedTask& next) {
  next.run.predecessor = std::move(previous.run.runner ? previous.run.runner : previous.run.predecessor);
  next.run.life.runs_locally = previous.run.life.runs_locally || previous.run.needs_local();
  next.run.computing_nodes = previous.run.computing_nodes;
}

void TaskDeployer::expect_traffic(ManagedTask& task) const { task.io.traffic->expect(expected_traffic(speed_.facts(), task)); }

void TaskDeployer::deploy(ManagedTask& task, bool was_lost) {
  if (!task.io.feed && !task.io.cameras)
    if (const Status opened = io_.open_input(task); !opened) return handle(task, lifecycle::InputFailed{opened.error()});
  task.io.is_paused = false;
  task.io.traffic->expect({});
  TaskRun& run = task.run;
  const ExecutionOptions& options = wanted_.setup().execution;
  const SiteFacts facts = speed_.facts();
  const ModelInputs& inputs = wanted_.model_of(task.task)->inputs;
  const auto attempt = std::make_shared<DeployAttempt>();
  attempt->is_local = run.awaits_upload();
  attempt->place = run.interim.value_or(*task.assigned.place);
  attempt->computing_nodes = task.assigned.plan.nodes;
  attempt->runner = run.runner;
  attempt->predecessor = std::move(run.predecessor);
  const bool uploads_slowly = !attempt->is_local && uploads_.is_slow(task);
  const SourceTiming timing{
      .number = task.number, .periodic = facts.site.periodic, .in_flight_max = in_flight_max_of(facts.site, facts.profiles)};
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
                                .loss_check = budgets_.check_of(task.task.lossy.folder)},
                      .change = {.ways = attempt->place.ways,
                                 .cluster = task.assigned.place->cluster,
                                 .fitted = fitted_variants_of(wanted_.fleet(), wanted_.models(), task.task.model),
                                 .is_lost = was_lost,
                                 .working = working_plans(facts, task, attempt->place, !uploads_slowly)},
                      .timing = options.starts_sources ? std::optional(timing) : std::nullopt,
                      .tally = task.io.tally};
  const auto outcome = std::make_shared<std::promise<Status>>();
  attempt->result = outcome->get_future();
  // A deployment that uploads slowly must not delay the start or the fail-over of other tasks.
  ThreadPool& pool = uploads_slowly && !run.upload && !job.change.working ? transfers_ : deployments_;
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
  run.interim.reset();
  uploads_.drop(task);
  release(std::move(run.runner), Requests::kAbandon);
  release(std::move(run.predecessor), Requests::kDrain);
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
    if (!task->run.attempt || task->run.attempt->result.wait_for(Nanos(0)) != std::future_status::ready) continue;
    results.has_any = true;
    const auto attempt = std::exchange(task->run.attempt, nullptr);
    const Status outcome = attempt->result.get();
    if (outcome) {
      take_success(*task, *attempt);
    } else {
      take_failure(*task, *attempt, outcome.error());
      if (task->run.life.phase == lifecycle::Phase::kDown) results.failures.push_back({task.get(), outcome.error()});
    }
    advance(*task);
  }
  return results;
}

void TaskDeployer::take_success(ManagedTask& task, DeployAttempt& attempt) {
  TaskRun& run = task.run;
  run.runner = std::move(attempt.runner);
  run.deployed = attempt.place;
  run.computing_nodes = attempt.computing_nodes;
  handle(task, lifecycle::Deployed{.is_local = attempt.is_local});
  if (wanted_.setup().execution.fails_over && attempt.is_local == run.interim.has_value()) expect_traffic(task);
}

void TaskDeployer::take_failure(ManagedTask& task, DeployAttempt& attempt, const Error& error) {
  TaskRun& run = task.run;
  const lifecycle::State before = run.life;
  if (error.code == ErrorCode::kOverloaded && before.has_failed_for(kOwnSharesTime, now()))
    uploads_.reclaim_shares(attempt.place.nodes);
  // The node may have lost its segments. After a refusal, another upload would only postpone the next plan.
  if (is_offline(error) && !run.awaits_upload()) uploads_.drop(task);
  if (run.runner) attempt.runner.reset();
  release(std::move(attempt.runner), Requests::kAbandon);
  // A local run ends when its server has loaded the model, and a switch over a slow link can take longer than the retries.
  // A switch that has failed does not count, so two tasks cannot wait for each other.
  const auto may_release = [&](const auto& other) {
    const lifecycle::State& life = other->run.life;
    const bool is_switching = other.get() != &task && life.phase == lifecycle::Phase::kSwitching && !life.failing_since;
    return is_switching || (other->run.runner && life.runs_locally && !other->run.awaits_upload());
  };
  handle(task, lifecycle::DeployFailed{.error = error,
                                       .is_local = attempt.is_local,
                                       .was_cancelled = attempt.cancel.cancelled(),
                                       .has_results = task.io.traffic->silence() < task.result_interval(),
                                       .others_may_release = std::ranges::any_of(wanted_.tasks(), may_release)});
  log_failure(task, before, error, attempt.is_local);
}

void TaskDeployer::log_failure(ManagedTask& task, const lifecycle::State& before, const Error& error, bool is_local) const {
  if (is_local) {
    if (error.code != ErrorCode::kOverloaded && task.run.upload && !std::exchange(task.run.upload->has_failed_locally, true))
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

void TaskDeployer::repair() {
  const std::set<std::size_t> restarted = health_.probes().take_restarted();
  const auto has_restarted = [&](std::size_t node) { return restarted.contains(node); };
  const FleetProfiles& profiles = speed_.facts().profiles;
  for (const auto& task : wanted_.tasks()) {
    TaskRun& run = task->run;
    // A node that was too old may have been updated. One that could not profile the model is used once it has.
    std::erase_if(task->task.avoided,
                  [&](std::size_t node) { return has_restarted(node) && profiles.of[task->task.model][node] != nullptr; });
    // A restarted node may also take the video that it has refused. The next reload, such as that of a fit, offers it again.
    if (!restarted.empty()) task->assigned.refused_video = {};
    // Errors that arrive just after a deployment belong to the previous one.
    const Nanos grace = task->io.cameras ? Nanos(lifecycle::kRedeployDelay) : lifecycle::kShareRetryDelay;
    const bool is_newly_lost = run.runner && !run.attempt && !run.life.is_lost &&
                               (std::ranges::any_of(run.deployed.nodes, has_restarted) ||
                                (now() - run.life.deployed_at > grace && run.runner->take_lost()));
    if (is_newly_lost) handle(*task, lifecycle::Lost{});
    // The segments may be lost as well, and a deployment that uploads them might leave the task without a route meanwhile.
    const bool uploads_again =
        run.upload && !run.awaits_upload() &&
        (std::ranges::any_of(task->assigned.nodes, has_restarted) || (is_newly_lost && !run.life.failing_since));
    if (uploads_again) {
      uploads_.drop(*task);
      handle(*task, lifecycle::Superseded{});
    }
    if (uploads_again || run.life.is_pending() || run.awaits_upload() || run.interim || has_new_orders(*task)) advance(*task);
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
