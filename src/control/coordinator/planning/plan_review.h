// PlanReview: finds the plan that a coordinator would make if it started now. Re-planning depends on the order of events, so the
// running plan is compared with this one from time to time (docs/internals/supervision.md). The search has its own thread, and
// its result is kept while its inputs stay the same, so a quiet site costs nothing. Only the coordinator's thread uses it.
#pragma once

#include <memory>
#include <vector>

#include "control/coordinator/observed/fleet_costs.h"
#include "core/platform/thread_pool.h"
#include "planning/fleet/outage.h"

namespace tideline::fleet {

// The part of the fleet that can run now.
struct PlanningInput {
  Fleet fleet;                     // without the nodes and links that are down, and with only those tasks
  std::vector<std::size_t> tasks;  // their positions in WantedFleet::tasks()
  std::vector<TaskHistory> history = {};
  Outage outage = {};
};

// The limits of a search.
struct SearchOptions {
  ReadmitLimits limits;
  FleetPlanOptions quick;  // for each attempt to admit a task, while others wait
  FleetPlanOptions full;   // for a plan of the whole fleet
};

class PlanReview {
 public:
  explicit PlanReview(bool is_stepped);
  ~PlanReview() { stop(); }
  PlanReview(const PlanReview&) = delete;
  PlanReview& operator=(const PlanReview&) = delete;

  // Asks for a review at this time or earlier.
  void schedule(SteadyTime at) { due_at_ = std::min(due_at_, at); }
  bool is_due(SteadyTime now) const;
  // Returns the fresh plan if it is known for this input. Otherwise it returns null, and a search may start, after which the
  // review is due again. The plan is valid until the next call.
  const Replanned* fresh_plan(SteadyTime now, const PlanningInput& input, const CostSnapshot& costs, SearchOptions options);

  void stop();
  // REQUIRES: is_stepped.
  void run_jobs();

 private:
  struct Search;

  SteadyTime due_at_ = SteadyTime::max();
  std::shared_ptr<Search> search_;
  CancelToken stop_;
  ThreadPool pool_;
};

}  // namespace tideline::fleet
