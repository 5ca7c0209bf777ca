// A coordinator's trial: it deploys a fixed plan, starts all sources together, and ends them after the time limit.
#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "control/coordinator/coordinator.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// For every source to be ready.
constexpr std::chrono::milliseconds kTrialStartDelay{200};
// For nodes to pause their cameras and hand over the last results. A node that has died never does.
constexpr std::chrono::seconds kTrialDrainTimeout{10};
// A node reports a camera that sends nothing only every two seconds. A shorter trial waits up to this long to learn why.
constexpr std::chrono::seconds kTrialCameraStateTimeout{7};

}  // namespace

void Coordinator::begin_trial() {
  Reachable all;
  all.fleet = with_variants(setup_.fleet, setup_.trial->plan);
  all.tasks.resize(tasks_.size());
  std::iota(all.tasks.begin(), all.tasks.end(), std::size_t{0});
  trial_.result.tasks.resize(tasks_.size());
  has_plan_ = true;
  apply(all, setup_.trial->plan);
}

bool Coordinator::is_held_back(const Task& task) const {
  return setup_.trial && task.cameras && !task.task.frames.is_submitted() && trial_.phase == TrialPhase::kDeploying;
}

void Coordinator::advance_trial() {
  const SteadyTime now = std::chrono::steady_clock::now();
  switch (trial_.phase) {
    case TrialPhase::kDeploying:
    case TrialPhase::kStartingCameras: deploy_trial(now); break;
    case TrialPhase::kRunning: run_trial(now); break;
    case TrialPhase::kDraining: drain_trial(now); break;
    case TrialPhase::kDone: break;
  }
}

void Coordinator::deploy_trial(SteadyTime now) {
  mend();
  bool is_deployed = true;
  for (const auto& task : tasks_) {
    if (!task->plan.admitted) continue;
    if (task->place) {
      is_deployed = is_deployed && (task->runner || is_held_back(*task));
      continue;
    }
    trial_.phase = TrialPhase::kDone;
    const std::lock_guard lock(mutex_);
    failure_ = with_context(Error{task->why_code, task->why}, fmt::format("[fleet] task '{}'", task->task.name));
    return;
  }
  if (!is_deployed) return;
  if (trial_.phase == TrialPhase::kDeploying) {
    trial_.phase = TrialPhase::kStartingCameras;
    for (const auto& task : tasks_)
      if (task->cameras && task->place) advance(*task);
    return;
  }
  trial_.phase = TrialPhase::kRunning;
  trial_.start = now + kTrialStartDelay;
  trial_.end = trial_.start + std::chrono::duration_cast<Nanos>(setup_.trial->settings.duration);
  trial_.used_before = use_->used();
  start_trial_sources(now);
  const std::lock_guard lock(mutex_);
  trial_progress_.start = trial_.start;
}

// Also those of a task that had to be deployed again; they send for the rest of the time.
void Coordinator::start_trial_sources(SteadyTime now) {
  const SteadyTime start = std::max(now, trial_.start);
  for (const auto& task : tasks_) {
    if (!task->runner || task->runner->is_started()) continue;
    SourceTiming timing = setup_.trial->settings.timing(setup_.fleet, setup_.profiles, task->task, task->number);
    timing.duration = trial_.end - start;
    if (task->task.frames.kind != FrameOrigin::Kind::kModel) timing.times_rate = 1;  // adopt() has raised its rate
    if (const Status started = task->runner->start(start, timing); !started) task->tally->failed(started.error());
  }
}

void Coordinator::run_trial(SteadyTime now) {
  if (now < trial_.end) {
    mend();
    start_trial_sources(now);
    return;
  }
  if (std::any_of(tasks_.begin(), tasks_.end(), [](const auto& task) { return task->deployment != nullptr; })) return;
  // A stream that has ended has neither a state nor a count of lost results.
  take_snapshot();
  bool is_waiting = false;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    Task& task = *tasks_[t];
    // Other sources know their duration, and still send the frames that are waiting.
    if (task.runner && task.task.frames.kind == FrameOrigin::Kind::kListen) task.runner->stop();
    if (!task.cameras || trial_.result.tasks[t].frames) continue;
    if (task.plan.admitted) {
      const FrameCounts frames = task.cameras->counts();
      if (frames.read == 0 && !frames.is_away && !frames.ended && now < trial_.start + kTrialCameraStateTimeout) {
        is_waiting = true;
        continue;
      }
      trial_.result.tasks[t].frames = frames;
    }
    if (const auto lost = told_->lost.find(task.task.name); lost != told_->lost.end())
      trial_.result.tasks[t].figures.lost = lost->second;
    task.cameras->end();
    task.rests = true;
  }
  if (is_waiting) return;
  trial_.phase = TrialPhase::kDraining;
  trial_.drained_by = now + kTrialDrainTimeout;
}

void Coordinator::drain_trial(SteadyTime now) {
  // Second tasks end after the tasks whose crops they run.
  const auto takes_crops = [](const auto& task) { return task->task.frames.kind == FrameOrigin::Kind::kCrops; };
  if (std::ranges::none_of(tasks_,
                           [](const auto& task) { return task->task.then && task->runner && task->runner->is_sending(); }))
    for (const auto& task : tasks_)
      if (task->runner && takes_crops(task)) task->runner->stop();
  // Each request has a timeout, so this ends.
  if (std::any_of(tasks_.begin(), tasks_.end(), [](const auto& task) { return task->runner && task->runner->is_sending(); }))
    return;
  take_snapshot();
  if (!told_->streams.empty() && now < trial_.drained_by) return;
  TrialResult result = trial_.result;
  result.seconds = setup_.trial->settings.duration.count() / 1e3;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    if (tasks_[t]->plan.admitted) add_trial_figures(*tasks_[t], result.tasks[t]);
    if (result.tasks[t].figures.on_time()) ++result.on_time;
  }
  std::map<std::string, double> used = use_->used();
  for (const FleetResource& resource : setup_.trial->plan.resources) {
    const double per_second = (used[resource.name] - trial_.used_before[resource.name]) / result.seconds;
    result.resources.push_back(resource.is_link ? ResourceUse{.mbit_s = 8e-6 * per_second}
                                                : ResourceUse{.cores = 1e-3 * per_second});
  }
  trial_.phase = TrialPhase::kDone;
  const std::lock_guard lock(mutex_);
  trial_progress_.result = std::move(result);
}

void Coordinator::add_trial_figures(const Task& task, TrialTask& result) const {
  const TaskCounters counters = task.tally->counters();
  TaskFigures& figures = result.figures;
  figures.requests = counters.requests;
  figures.late = counters.late;
  figures.dropped = counters.dropped;
  figures.failed = counters.failed;
  figures.median_ms = counters.latencies.quantile(0.5);
  figures.p95_ms = counters.latencies.quantile(0.95);
  figures.p99_ms = counters.latencies.quantile(0.99);
  result.verified = setup_.trial->settings.verify && figures.answered() > 0 && task.tally->wrong() == 0;
  result.first_failure = task.tally->first_failure();
  if (!result.first_failure && !task.place) result.first_failure = Error{task.why_code, task.why};
  TaskView view = view_of(task, setup_.clock->now());
  result.gates = std::move(view.gates);
  result.notes = std::move(view.notes);
  result.stealing = view.stealing;
  if (task.task.frames.kind == FrameOrigin::Kind::kListen && setup_.trial->settings.times_rate(task.task) != 1)
    result.notes.emplace_back("--overdrive has no effect: its HTTP clients set the rate");
  if (!result.frames)
    result.frames = std::move(view.frames);
  else if (view.frames)
    result.frames->read = std::max(result.frames->read, view.frames->read);
}

TrialProgress Coordinator::trial_progress() const {
  const std::lock_guard lock(mutex_);
  return trial_progress_;
}

}  // namespace tideline::fleet
