#include "control/trial/trial_director.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/status/make_view.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The time for every source to get ready.
constexpr std::chrono::milliseconds kTrialStartDelay{200};
// The time for nodes to pause their cameras and deliver the last results. A node that has died never does.
constexpr std::chrono::seconds kTrialDrainTimeout{10};
// A node reports a camera that sends nothing only every two seconds. A shorter trial waits up to this long to learn the cause.
constexpr std::chrono::seconds kTrialCameraStateTimeout{7};

bool is_sending(const std::unique_ptr<ManagedTask>& task) { return task->run.runner && task->run.runner->is_sending(); }

}  // namespace

std::shared_ptr<TrialDirector> TrialDirector::install(Trial trial, CoordinatorSetup& setup) {
  const TrialSettings settings = trial.settings;
  setup.execution = {.fails_over = false,
                     .enforces_shares = settings.shares,
                     .starts_sources = false,
                     .verifies = settings.verify,
                     .on_result = trial.on_result};
  auto director = std::make_shared<TrialDirector>(std::move(trial), setup.fleet);
  setup.director = director;
  // A camera must be opened at the rate at which it is read.
  for (FleetTask& task : setup.fleet.tasks)
    if (task.frames.kind != FrameOrigin::Kind::kModel) task.rate_hz *= settings.times_rate(task);
  return director;
}

TrialProgress TrialDirector::progress() const {
  const MutexLock lock(mutex_);
  return progress_;
}

Status TrialDirector::check_setup(const CoordinatorSetup& setup) const {
  if (std::ranges::none_of(setup.fleet.tasks, [](const FleetTask& task) { return task.max_loss.has_value(); })) return {};
  return Error{ErrorCode::kUnsupported, "`max_loss` changes the plan while it runs, and a trial keeps one: use `fleet up`"};
}

Status TrialDirector::prepare(FleetParts& parts, const StoredFleet& /*stored*/) {
  result_.tasks.resize(parts.wanted.tasks().size());
  for (const auto& task : parts.wanted.tasks()) {
    // A trial does not wait for a port that is busy.
    if (task->task.frames.kind == FrameOrigin::Kind::kListen && !task->io.feed && !task->io.cameras)
      TIDELINE_CHECK_OK(parts.io.open_input(*task));
    task->run.is_on_hold = task->io.cameras && !task->task.frames.is_submitted();
  }
  return {};
}

Status TrialDirector::start(FleetParts& parts) {
  parts.planner.impose(with_variants(fleet_, trial_.plan), trial_.plan);
  return {};
}

Result<bool> TrialDirector::direct(FleetParts& parts) {
  const bool has_new_health = parts.health.update();
  switch (phase_) {
    case Phase::kDeploying:
    case Phase::kStartingCameras: TIDELINE_CHECK_OK(deploy(parts)); break;
    case Phase::kRunning: run(parts); break;
    case Phase::kDraining: drain(parts); break;
    case Phase::kDone: break;
  }
  return has_new_health;
}

Status TrialDirector::deploy(FleetParts& parts) {
  parts.deployer.repair();
  bool is_deployed = true;
  for (const auto& task : parts.wanted.tasks()) {
    if (!task->assigned.plan.admitted) continue;
    if (!task->assigned.place) return with_context(task->run.life.cause, fmt::format("task '{}'", task->name()));
    if (!task->run.runner && !task->run.is_on_hold) is_deployed = false;
  }
  if (!is_deployed) return {};
  if (phase_ == Phase::kDeploying) {
    phase_ = Phase::kStartingCameras;
    for (const auto& task : parts.wanted.tasks())
      if (std::exchange(task->run.is_on_hold, false) && task->assigned.place) parts.deployer.advance(*task);
    return {};
  }
  phase_ = Phase::kRunning;
  start_ = parts.clock.now() + kTrialStartDelay;
  end_ = start_ + std::chrono::duration_cast<Nanos>(trial_.settings.duration);
  used_at_start_ = parts.io.use().used();
  start_sources(parts);
  const MutexLock lock(mutex_);
  progress_.start = start_;
  return {};
}

// A task that had to be deployed again sends for the rest of the time.
void TrialDirector::start_sources(FleetParts& parts) const {
  const SteadyTime start = std::max(parts.clock.now(), start_);
  for (const auto& task : parts.wanted.tasks()) {
    TaskRunner* const runner = task->run.runner.get();
    if (runner == nullptr || runner->is_started()) continue;
    SourceTiming timing = trial_.settings.timing(fleet_, parts.costs.profiles(), task->task, task->number);
    timing.duration = end_ - start;
    // install() has already raised the rate of a camera.
    if (task->task.frames.kind != FrameOrigin::Kind::kModel) timing.times_rate = 1;
    if (const Status started = runner->start(start, timing); !started) task->io.tally->failed(started.error());
  }
}

void TrialDirector::run(FleetParts& parts) {
  const SteadyTime now = parts.clock.now();
  const ManagedTasks& tasks = parts.wanted.tasks();
  if (now < end_) {
    parts.deployer.repair();
    start_sources(parts);
    return;
  }
  if (std::ranges::any_of(tasks, [](const auto& task) { return task->run.life.is_deploying(); })) return;
  // A stream that has ended has neither a state nor a count of lost results.
  parts.state.take_snapshot();
  const std::map<std::string, std::uint64_t>& lost = parts.state.snapshot()->lost;
  bool is_waiting = false;
  for (std::size_t i = 0; i < tasks.size(); ++i) {
    ManagedTask& task = *tasks[i];
    // Other sources know their duration, and still send the frames that are waiting.
    if (task.run.runner && task.task.frames.kind == FrameOrigin::Kind::kListen) task.run.runner->stop();
    if (!task.io.cameras || result_.tasks[i].frames) continue;
    if (task.assigned.plan.admitted) {
      const FrameCounts frames = task.io.cameras->counts();
      if (frames.read == 0 && !frames.is_away && !frames.ended && now < start_ + kTrialCameraStateTimeout) {
        is_waiting = true;
        continue;
      }
      result_.tasks[i].frames = frames;
    }
    if (lost.contains(task.name())) result_.tasks[i].figures.lost = lost.at(task.name());
    TaskIo::end_cameras(task);
  }
  if (is_waiting) return;
  phase_ = Phase::kDraining;
  drained_by_ = now + kTrialDrainTimeout;
}

void TrialDirector::drain(FleetParts& parts) {
  const ManagedTasks& tasks = parts.wanted.tasks();
  // Second tasks end after the tasks whose crops they run.
  if (std::ranges::none_of(tasks, [](const auto& task) { return task->task.then && is_sending(task); }))
    for (const auto& task : tasks)
      if (task->run.runner && task->task.frames.kind == FrameOrigin::Kind::kCrops) task->run.runner->stop();
  // Each request has a timeout, so this wait ends.
  if (std::ranges::any_of(tasks, is_sending)) return;
  parts.state.take_snapshot();
  if (!parts.state.snapshot()->streams.empty() && parts.clock.now() < drained_by_) return;
  result_.seconds = trial_.settings.duration.count() / 1e3;
  for (std::size_t i = 0; i < tasks.size(); ++i) {
    if (tasks[i]->assigned.plan.admitted) add_figures(parts, *tasks[i], result_.tasks[i]);
    if (result_.tasks[i].figures.on_time()) ++result_.on_time;
  }
  std::map<std::string, double> used = parts.io.use().used();
  for (const FleetResource& resource : trial_.plan.resources) {
    const double per_second = (used[resource.name] - used_at_start_[resource.name]) / result_.seconds;
    result_.resources.push_back(resource.is_link ? ResourceUse{.mbit_s = 8e-6 * per_second}
                                                 : ResourceUse{.cores = 1e-3 * per_second});
  }
  phase_ = Phase::kDone;
  const MutexLock lock(mutex_);
  progress_.result = result_;
}

void TrialDirector::add_figures(const FleetParts& parts, const ManagedTask& task, TrialTask& result) const {
  const TaskTally& tally = *task.io.tally;
  const TaskCounters counters = tally.counters();
  TaskFigures& figures = result.figures;
  figures.requests = counters.requests;
  figures.late = counters.late;
  figures.dropped = counters.dropped;
  figures.failed = counters.failed;
  figures.median_ms = counters.latencies.quantile(0.5);
  figures.p95_ms = counters.latencies.quantile(0.95);
  figures.p99_ms = counters.latencies.quantile(0.99);
  result.verified = trial_.settings.verify && figures.answered() > 0 && tally.wrong() == 0;
  result.first_failure = tally.first_failure();
  if (!result.first_failure && !task.assigned.place) result.first_failure = task.run.life.cause;
  TaskView view = make_view(parts, task);
  result.gates = std::move(view.gates);
  result.notes = std::move(view.notes);
  result.stealing = view.stealing;
  if (task.task.frames.kind == FrameOrigin::Kind::kListen && trial_.settings.times_rate(task.task) != 1)
    result.notes.emplace_back("--overdrive has no effect: its HTTP clients set the rate");
  if (!result.frames)
    result.frames = std::move(view.frames);
  else if (view.frames)
    result.frames->read = std::max(result.frames->read, view.frames->read);
}

}  // namespace tideline::fleet
