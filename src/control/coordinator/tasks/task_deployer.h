// TaskDeployer: brings each task to its assigned place. It reports what happens to lifecycle::step(), and performs the actions.
// Whatever waits for a node runs on a thread pool, so a node that hangs delays only its own tasks. Only the coordinator's thread
// uses it.
#pragma once

#include <memory>
#include <vector>

#include "control/coordinator/tasks/task_io.h"
#include "control/coordinator/tasks/task_refusals.h"

namespace tideline {
class BudgetKeeper;
}  // namespace tideline

namespace tideline::fleet {

class TaskDeployer {
 public:
  // A task's place cannot be deployed.
  struct Failure {
    ManagedTask* task = nullptr;
    Error error;
    Place place;
    std::vector<std::size_t> nodes;  // as TaskRefusals::suspects()
  };
  struct Results {
    bool has_any = false;
    bool has_available_node = false;  // It had refused a task.
    std::vector<Failure> failures;
  };
  enum class Requests : std::uint8_t { kAbandon, kDrain };

  TaskDeployer(const WantedFleet& wanted, const SiteHealth& health, const SiteSpeed& speed, TaskIo& io,
               const BudgetKeeper& budgets, Transport& transport, Wakeup& wakeup);
  ~TaskDeployer() { finish(); }
  TaskDeployer(const TaskDeployer&) = delete;
  TaskDeployer& operator=(const TaskDeployer&) = delete;

  // The task has a new place. Its upload starts now, and its deployment with advance().
  void assign(ManagedTask& task, bool has_other_nodes);
  // Starts whatever brings the task to its place, unless that is in progress.
  void advance(ManagedTask& task);
  void stop(ManagedTask& task, lifecycle::Unassigned why, Requests requests = Requests::kAbandon);
  // After an edit, the runner of `previous` continues until `next` is deployed, unless `next` may send less.
  void hand_over(ManagedTask& previous, ManagedTask& next, bool has_new_noise);
  // Gives the task's traffic statistics the predictions of its plan.
  void expect_traffic(ManagedTask& task) const;

  // Takes the outcomes of the deployments, uploads and rehearsals that have ended.
  Results take_results();
  // Forgets what the nodes that have restarted had installed, stored or refused.
  void follow_restarts();
  // Deploys the tasks that a node has lost, those whose retry or upload is due, and the standbys that respond again.
  void repair();
  TaskRefusals& refusals() { return refusals_; }
  // Whether the task's deployment depends on a link to another host.
  bool waits_for_server(const ManagedTask& task) const;

  // Stops all tasks, and waits for all jobs. Nodes continue to read their cameras unless the fleet `is_taken_down`.
  void shut_down(bool is_taken_down);
  // REQUIRES: the coordinator is stepped. Without `deploys`, deployments stay in progress.
  void run_jobs(bool deploys);

 private:
  lifecycle::Action handle(ManagedTask& task, const lifecycle::Event& event);
  // The routes of the task's place that can be deployed now.
  Place ready_part(const ManagedTask& task, bool falls_back) const;
  void deploy(ManagedTask& task, const lifecycle::State& before);
  void cancel_attempt(ManagedTask& task);
  void release_task(ManagedTask& task);
  void release(std::shared_ptr<TaskRunner> runner, Requests requests);
  void take_success(ManagedTask& task, DeployAttempt& attempt);
  std::optional<Failure> take_failure(ManagedTask& task, DeployAttempt& attempt, const Error& error);
  void log_failure(ManagedTask& task, const lifecycle::State& before, const Error& error, bool is_local) const;
  void finish();
  SteadyTime now() const { return wanted_.setup().clock->now(); }

  const WantedFleet& wanted_;
  const SiteHealth& health_;
  const SiteSpeed& speed_;
  TaskIo& io_;
  const BudgetKeeper& budgets_;
  Transport& transport_;
  Wakeup& wakeup_;
  const std::shared_ptr<TilePool> tile_pool_;  // of all tasks with `work_stealing`
  ThreadPool requests_, deployments_, transfers_, endings_;
  TaskUploads uploads_;
  TaskRefusals refusals_;
  // As of the last repair():
  NodesSeen seen_;
  std::optional<std::size_t> held_server_;
};

}  // namespace tideline::fleet
