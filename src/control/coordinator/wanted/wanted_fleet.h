// WantedFleet: what the user wants to run. It holds the fleet file with its models, and the tasks of that file and of
// submissions. Only the coordinator's thread uses it, except for may_open_stdin().
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/held_model.h"
#include "control/coordinator/managed_task.h"
#include "control/coordinator/site_edit.h"

namespace tideline::fleet {

// A submitted task for which the fleet file has no model or node any more. It stays as it was stored.
struct UnfitTask {
  StoredTask stored;
  std::string why;
};

class WantedFleet {
 public:
  // Stores the tasks as they are now. A change that cannot be stored is undone.
  using Commit = std::function<Status()>;

  explicit WantedFleet(CoordinatorSetup setup) : setup_(std::move(setup)) {}
  // Reads the inputs of the models.
  Status open(const Control& control);

  // Its profiles are those that were loaded. FleetCosts has the current ones.
  const CoordinatorSetup& setup() const { return setup_; }
  const Fleet& fleet() const { return setup_.fleet; }
  const Cluster& cluster() const { return setup_.fleet.cluster; }
  const std::string& node_name(std::size_t node) const { return cluster().nodes[node].name; }
  const HeldModels& models() const { return models_; }
  const std::shared_ptr<HeldModel>& model_of(const FleetTask& task) const { return models_[task.model]; }
  // Stored placements are valid only for this plan_inputs_key().
  const std::string& plan_inputs() const { return plan_inputs_; }
  // The number of reloads so far.
  std::uint64_t revision() const { return revision_; }
  // Standard input can be opened only once.
  bool may_open_stdin() const { return !has_opened_stdin_; }

  const ManagedTasks& tasks() const { return tasks_; }
  const std::vector<UnfitTask>& unfit_tasks() const { return unfit_; }
  // Returns null if no task that is wanted has this name.
  ManagedTask* find(const std::string& name) const;

  // Returns a task with the next source numbers and these counters. It is not yet one of tasks().
  std::unique_ptr<ManagedTask> make_task(FleetTask task, std::string spec, TaskCounters counters);
  void append(std::unique_ptr<ManagedTask> task) { tasks_.push_back(std::move(task)); }
  void append(UnfitTask task) { unfit_.push_back(std::move(task)); }
  // Returns the positions of the new tasks. One that has the name of a removed or unfit task replaces it.
  Result<std::vector<std::size_t>> submit(ManagedTasks added, const Commit& commit);
  // Returns the task for the caller to stop, or null if it was unfit.
  Result<std::unique_ptr<ManagedTask>> remove(const std::string& name, const Commit& commit);

  // A reload takes all tasks, appends those of the edited fleet, and then replaces the files.
  ManagedTasks take_tasks();
  void replace_files(CoordinatorSetup next, HeldModels models);

 private:
  Status remove_unfit(const std::string& name, const Commit& commit);
  void note_new_files();

  CoordinatorSetup setup_;
  HeldModels models_;
  HeldModels replaced_models_;  // Feeds and probes refer to these for a moment after a reload.
  std::string plan_inputs_;
  std::uint64_t revision_ = 0;
  std::atomic<bool> has_opened_stdin_ = false;
  ManagedTasks tasks_;
  std::vector<UnfitTask> unfit_;
  std::size_t next_number_ = 0;
};

}  // namespace tideline::fleet
