// TaskDeployer: brings each task to its assigned place. It reports what happens to lifecycle::step(), and performs the actions.
// Whatever waits for a node runs on a thread pool, so a node that hangs delays only its own tasks. Only the coordinator's thread
// uses it.
#pragma once

#include <memory>
#include <vector>

#include "control/coordinator/tasks/task_io.h"
#include "control/coordinator/tasks/task_uploads.h"

namespace tideline {
class BudgetKeeper;
}  // namespace tideline

namespace tideline::fleet {

class TaskDeployer {
 public:
  // A task that has stopped, because its plan cannot be deployed.
  struct Failure {
    ManagedTask* task = nullptr;
    Error error;
  };
  struct Results {
    bool has_any = false;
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
  // After an edit, the runner of `previous` continues until `next` is deployed.
  static void hand_over(ManagedTask& previous, ManagedTask& next);
  // Gives the task's traffic statistics the predictions of its plan.
  void expect_traffic(ManagedTask& task) const;

  // Takes the outcomes of the deployments that have ended.
  Results take_results();
  // Deploys the tasks that a node has lost, and those whose retry or upload is due.
  void repair();

  // Stops all tasks, and waits for all jobs. Nodes continue to read their cameras unless the fleet `is_taken_down`.
  void shut_down(bool is_taken_down);
  // REQUIRES: the coordinator is stepped. Without `deploys`, deployments stay in progress.
  void run_jobs(bool deploys);

 private:
  void handle(ManagedTask& task, const lifecycle::Event& event);
  void deploy(ManagedTask& task, bool was_lost);
  void cancel_attempt(ManagedTask& task);
  void release_task(ManagedTask& task);
  void release(std::shared_ptr<TaskRunner> runner, Requests requests);
  void take_success(ManagedTask& task, DeployAttempt& attempt);
  void take_failure(ManagedTask& task, DeployAttempt& attempt, const Error& error);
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
};

}  // namespace tideline::fleet
