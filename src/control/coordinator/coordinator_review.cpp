// Compares what runs with what should run, whatever has led there, and closes the difference (docs/internals/supervision.md).
#include <algorithm>
#include <utility>

#include "control/coordinator/coordinator.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// While the plan stays the same. A new one is compared after the switch interval.
constexpr std::chrono::seconds kComparePeriod{30};

}  // namespace

// The plan of a coordinator that would start now. It is kept while its inputs stay the same, so a quiet site costs no search.
struct Coordinator::FreshPlan {
  struct Inputs {
    std::shared_ptr<const Fleet> site;
    std::shared_ptr<const FleetProfiles> profiles;
    Outage outage;
    std::vector<FleetTask> tasks = {};
    std::vector<bool> may_lower_rate = {};
    bool operator==(const Inputs&) const = default;
  };
  Inputs inputs;
  bool is_awaited = true;
  std::optional<Replanned> plan;  // belongs to the search until is_done
  std::atomic<bool> is_done = false;
};

bool Coordinator::review() {
  const bool has_retried = retry();
  return compare_with_fresh_plan() || has_retried;
}

bool Coordinator::retry() {
  const auto has_failed = [](const auto& task) { return task->plan.admitted && !task->place; };
  const auto is_deploying = [](const auto& task) { return task->place && !task->runner; };
  if (!is_plan_due_ && std::ranges::none_of(tasks_, has_failed)) {
    if (std::ranges::none_of(tasks_, is_deploying)) retry_backoff_.reset();
    return false;
  }
  if (setup_.clock->now() < retry_at_) return false;
  retried_ = setup_.clock->now();
  retry_at_ = retried_ + retry_backoff_.next();
  (void)reconcile_because("tasks that were down are tried again", false);
  retry_at_ += setup_.clock->now() - retried_;
  return true;
}

bool Coordinator::compare_with_fresh_plan() {
  const SteadyTime time = setup_.clock->now();
  if (time < compare_at_ || is_plan_due_ || (fresh_ && !fresh_->is_done)) return false;
  if (!switches_.empty() && time - started_ < switches_.back().at + setup_.switch_interval) return false;
  compare_at_ = time + kComparePeriod;
  Reachable now = reachable();
  if (now.tasks.empty()) return false;
  FreshPlan::Inputs inputs{.site = site_, .profiles = shown_profiles_, .outage = now.outage};
  std::vector<TaskHistory> history;
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    FleetTask& task = inputs.tasks.emplace_back(with_variant(now.fleet, now.fleet.tasks[e], ""));
    task.rate_hz = now.history[e].full_rate_hz;
    task.tiled.reset();
    inputs.may_lower_rate.push_back(now.history[e].may_lower_rate);
    history.push_back({.full_rate_hz = task.rate_hz, .may_lower_rate = now.history[e].may_lower_rate});
  }
  const bool was_awaited = fresh_ && std::exchange(fresh_->is_awaited, false);
  if (fresh_ && fresh_->plan && fresh_->inputs == inputs) return adopt_if_better(now, *fresh_->plan);
  // The search has failed, or the site has changed meanwhile. Searches must not follow each other without a pause.
  if (was_awaited) return false;
  now.fleet.tasks = inputs.tasks;
  const auto fresh = std::make_shared<FreshPlan>();
  fresh->inputs = std::move(inputs);
  FleetPlanOptions quick = quick_search(), full = setup_.plan;
  quick.cancel = full.cancel = stop_search_;
  const auto search = [fresh, site = std::move(now.fleet), history, limits = setup_.readmit, quick, full] {
    guarded("reviewing the plan", [&] {
      if (auto plan = first_plan_of(site, *fresh->inputs.profiles, history, limits, quick, full))
        fresh->plan = std::move(*plan);
      else if (!full.cancel.cancelled())
        log(LogLevel::kWarning, plan.error().message);
    });
    fresh->is_done = true;
  };
  if (!searching_->post(search)) return false;
  fresh_ = fresh;
  compare_at_ = time;
  return false;
}

bool Coordinator::adopt_if_better(Reachable& now, const Replanned& fresh) {
  Replanned present{.fleet = now.fleet, .plan = {}};
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    const Task& task = *tasks_[now.tasks[e]];
    present.plan.tasks.push_back(task.plan);
    const bool is_preempted = !fresh.plan.tasks[e].admitted || fresh.fleet.tasks[e].rate_hz < now.fleet.tasks[e].rate_hz;
    if (task.place && is_preempted && setup_.readmit.evictions == 0) return false;
  }
  if (!is_worth_switching(present, fresh, now.history)) return false;
  // The next replan() would move them back.
  for (const std::size_t t : now.tasks)
    if (Task& task = *tasks_[t]; task.home && is_valid(now.fleet, setup_.profiles, task.task, *task.home)) task.home.reset();
  (void)switch_because("a review has found a better one", true, [&] { adopt_plan(now, fresh); });
  return true;
}

}  // namespace tideline::fleet
