#include "control/coordinator/planning/plan_review.h"

#include <atomic>
#include <utility>

#include "control/coordinator/stepping.h"
#include "core/base/guard.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The time between reviews while the plan stays the same.
constexpr std::chrono::seconds kReviewPeriod{30};

}  // namespace

struct PlanReview::Search {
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
  std::optional<Replanned> plan;  // It belongs to the search's thread until `is_done`.
  std::atomic<bool> is_done = false;
};

PlanReview::PlanReview(bool is_stepped) : pool_(threads_unless_stepped(is_stepped, 1)) {}

bool PlanReview::is_due(SteadyTime now) const { return now >= due_at_ && (!search_ || search_->is_done); }

const Replanned* PlanReview::fresh_plan(SteadyTime now, const PlanningInput& input, const CostSnapshot& costs,
                                        SearchOptions options) {
  due_at_ = now + kReviewPeriod;
  if (input.tasks.empty()) return nullptr;
  Search::Inputs inputs{.site = costs.site, .profiles = costs.profiles, .outage = input.outage};
  std::vector<TaskHistory> history;
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    FleetTask& task = inputs.tasks.emplace_back(with_variant(input.fleet, input.fleet.tasks[i], ""));
    task.rate_hz = input.history[i].full_rate_hz;
    task.tiled.reset();
    inputs.may_lower_rate.push_back(input.history[i].may_lower_rate);
    history.push_back({.full_rate_hz = task.rate_hz,
                       .may_lower_rate = input.history[i].may_lower_rate,
                       .has_slow_server = input.history[i].has_slow_server});
  }
  const bool was_awaited = search_ && std::exchange(search_->is_awaited, false);
  if (search_ && search_->plan && search_->inputs == inputs) return &*search_->plan;
  // The search has failed, or the site has changed meanwhile. Searches must not follow each other without a pause.
  if (was_awaited) return nullptr;
  Fleet fleet = input.fleet;
  fleet.tasks = inputs.tasks;
  const auto search = std::make_shared<Search>();
  search->inputs = std::move(inputs);
  options.quick.cancel = options.full.cancel = stop_;
  const bool is_posted = pool_.post([search, fleet = std::move(fleet), history, options] {
    guarded("reviewing the plan", [&] {
      if (auto plan = first_plan_of(fleet, *search->inputs.profiles, history, options.limits, options.quick, options.full))
        search->plan = std::move(*plan);
      else if (!options.full.cancel.cancelled())
        log(LogLevel::kWarning, plan.error().message);
    });
    search->is_done = true;
  });
  if (!is_posted) return nullptr;
  search_ = search;
  due_at_ = now;
  return nullptr;
}

void PlanReview::stop() {
  stop_.cancel();
  pool_.finish();
}

void PlanReview::run_jobs() { run_posted_jobs(pool_); }

}  // namespace tideline::fleet
