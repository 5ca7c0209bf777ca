// FleetPlanner: decides where the wanted tasks run on the observed site, and hands each decision to the deployer. The search
// itself is in planning/fleet/replan.h. Only the coordinator's thread uses it.
//
// A task gets a place where a plan of the queueing model holds. Otherwise it is refused with what it lacks, or it is down because
// a node that it needs does not respond. A slow node stops no task. Tasks that run stay where they are if they can. An online
// policy first decides which tasks may run at all (online_admission.h).
#pragma once

#include <functional>
#include <map>
#include <string>

#include "control/coordinator/planning/online_admission.h"
#include "control/coordinator/planning/plan_log.h"
#include "control/coordinator/planning/plan_review.h"
#include "control/coordinator/planning/search_thread.h"
#include "control/coordinator/planning/task_places.h"
#include "control/coordinator/tasks/task_deployer.h"

namespace tideline::fleet {

class FleetPlanner {
 public:
  // By position in a PlanningInput, the reasons to show instead of the plan's own for tasks that it leaves out.
  using Reasons = std::map<std::size_t, std::string>;

  FleetPlanner(const WantedFleet& wanted, const FleetCosts& costs, SiteHealth& health, SiteSpeed& speed, OnlineAdmission& online,
               TaskDeployer& deployer, NewsQueue& news, std::function<void()> while_searching);

  // `before_deploying` is called when a plan has been found. It fails if no task could run even on a working site.
  Status make_first_plan(const std::function<void()>& before_deploying);
  // Deploys a plan of all tasks at their full rates, by any policy and latency model. `fleet` has the plan's variants.
  void impose(Fleet fleet, const FleetPlan& plan);
  bool has_plan() const { return has_plan_; }

  // Updates the site's speeds, and plans again if the basis or the costs have changed. Returns whether it has.
  bool follow_site(bool has_new_costs);
  // Retries the tasks that have failed, and adopts the plan of a fresh start if that is clearly better. Returns whether it has.
  bool review();
  // Keeps the tasks that run, and admits the others by falling priority.
  void replan();
  // These two follow an edit. A new policy makes all places invalid. A runner continues until its task has a new place.
  void discard_invalid_places(bool has_new_cluster, bool has_new_policy);
  void replan_after_edit(bool has_new_policy);
  // Makes the next plan ignore where the task has run, for example because it has new lossy options.
  static void plan_afresh(ManagedTask& task);
  // Removes the video that the nodes have refused from the options of the task's edited form.
  static void omit_refused_video(const ManagedTask& task, FleetTask& edited);
  // An edit has restarted a task.
  void inherit_admission(const ManagedTask& previous, ManagedTask& next, bool has_same_model) const;
  // Makes the next review plan again.
  void request_plan() { is_plan_due_ = true; }
  // Plans without what the nodes have refused, and later with the nodes that are available again.
  void learn_from(const TaskDeployer::Results& results);

  // A submission extends the input, searches with these options, and then applies its own plan. Making the input stops the tasks
  // that cannot run on the present site.
  PlanningInput make_input();
  SearchOptions search_options() const;
  SearchThread& searches() { return searches_; }
  void apply(const PlanningInput& input, const FleetPlan& plan, const Reasons& reasons = {});

  const FleetPlan& plan() const { return plan_; }
  const PlanLog& switches() const { return log_; }
  bool has_retried() const { return has_retried_; }

  void stop() { review_.stop(); }
  // REQUIRES: the coordinator is stepped.
  void run_jobs() { review_.run_jobs(); }

 private:
  using StopTask = std::function<void(ManagedTask&, Stop, bool lacks_capacity)>;
  // Calls `stop` for the tasks that cannot run on that basis.
  PlanningInput input_on(const Outage& outage, const StopTask& stop);
  bool shares_slow_server(const Outage& outage, const ManagedTask& task) const;
  // `cause` of a task that is down, with the refusal of a node of another version that it could use.
  Error with_other_version(Error cause, const FleetTask& task) const;
  bool fits_beside_other_callers(const Replanned& next, const Outage& proposal) const;
  bool gains_from(const Outage& proposal);
  // For a task that a plan leaves out. False: it has to stop, for another cause than slow or reserved nodes.
  bool keep_unreserved(ManagedTask& task);
  bool is_down(const ManagedTask& task, const Outage& outage) const;
  void adopt(PlanningInput input, Replanned next);
  void refuse(ManagedTask& task, const PlanningInput& input, std::size_t index, const Reasons& reasons);
  Place admit(ManagedTask& task, const PlannedSite& planned, const Outage& outage, std::size_t index);
  static bool avoid_refused_video(const TaskDeployer::Failure& failure);
  std::string unavailable_text(const ManagedTask& task) const;
  bool use_available_nodes();
  bool retry_failed_tasks();
  bool adopt_fresh_plan();
  SteadyTime now() const { return wanted_.setup().clock->now(); }

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  SiteHealth& health_;
  SiteSpeed& speed_;
  OnlineAdmission& online_;
  TaskDeployer& deployer_;
  FleetPlan plan_;
  bool has_plan_ = false;
  bool is_imposed_ = false;
  bool is_plan_due_ = false;         // Planning has failed, or its inputs have changed without it.
  bool has_available_node_ = false;  // The plan still avoids it.
  bool has_retried_ = false;
  SteadyTime retry_at_{};
  SteadyTime relax_at_{};  // Until then, a lower latency is no reason to undo the moves that an arrival has caused.
  Backoff retry_backoff_;
  PlanLog log_;
  PlanReview review_;
  SearchThread searches_;
};

}  // namespace tideline::fleet
