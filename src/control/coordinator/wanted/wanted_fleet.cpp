#include "control/coordinator/wanted/wanted_fleet.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/state_keys.h"
#include "planning/fleet/second_task.h"

namespace tideline::fleet {

Status WantedFleet::open(const Control& control) {
  TIDELINE_TRY(models_, hold_models(setup_.fleet, setup_.models, setup_.groups, setup_.owner,
                                    {.verify = setup_.execution.verifies}, control));
  note_new_files();
  return {};
}

void WantedFleet::note_new_files() {
  if (std::ranges::any_of(setup_.fleet.models, &FleetModel::is_live)) has_opened_stdin_ = true;
  plan_inputs_ = plan_inputs_key(setup_.file_sha256, cluster(), keys_of(models_), setup_.profiles, setup_.plan);
}

ManagedTask* WantedFleet::find(const std::string& name) const {
  const auto found = std::ranges::find_if(tasks_, [&](const auto& task) { return !task->is_removed && task->name() == name; });
  return found == tasks_.end() ? nullptr : found->get();
}

std::unique_ptr<ManagedTask> WantedFleet::make_task(FleetTask task, std::string spec, TaskCounters counters) {
  auto made = std::make_unique<ManagedTask>();
  made->number = next_number_;
  next_number_ += task.sources.size();
  made->task = std::move(task);
  made->spec = std::move(spec);
  made->io.tally = std::make_shared<TaskTally>(std::move(counters), *setup_.clock);
  made->io.traffic = std::make_shared<TaskTraffic>(*setup_.clock);
  return made;
}

Result<std::vector<std::size_t>> WantedFleet::submit(ManagedTasks added, const Commit& commit) {
  const std::size_t count_before = tasks_.size();
  const std::vector<UnfitTask> unfit_before = unfit_;
  std::vector<std::pair<std::size_t, std::unique_ptr<ManagedTask>>> replaced;
  std::vector<std::size_t> positions;
  for (std::unique_ptr<ManagedTask>& task : added) {
    const auto same_name = std::ranges::find_if(tasks_, [&](const auto& other) { return other->name() == task->name(); });
    positions.push_back(static_cast<std::size_t>(same_name - tasks_.begin()));
    if (same_name == tasks_.end())
      tasks_.push_back(std::move(task));
    else
      replaced.emplace_back(positions.back(), std::exchange(*same_name, std::move(task)));
  }
  std::erase_if(unfit_, [&](const UnfitTask& unfit) { return find(unfit.stored.name) != nullptr; });
  if (const Status stored = commit(); !stored) {
    for (auto& [position, task] : replaced) tasks_[position] = std::move(task);
    tasks_.resize(count_before);
    unfit_ = unfit_before;
    return stored.error();
  }
  return positions;
}

Result<std::unique_ptr<ManagedTask>> WantedFleet::remove(const std::string& name, const Commit& commit) {
  const ManagedTask* const task = find(name);
  if (task == nullptr) {
    TIDELINE_CHECK_OK(remove_unfit(name, commit));
    return std::unique_ptr<ManagedTask>();
  }
  const auto position = std::ranges::find(tasks_, task, [](const auto& one) { return one.get(); }) - tasks_.begin();
  std::unique_ptr<ManagedTask> removed = std::move(tasks_[position]);
  tasks_.erase(tasks_.begin() + position);
  // A task of the file leaves a marker, so that a restart does not bring it back.
  const bool is_in_file = std::ranges::count(setup_.fleet.tasks, name, &FleetTask::name) > 0;
  if (is_in_file) {
    auto marker = std::make_unique<ManagedTask>();
    marker->task = removed->task;
    marker->is_removed = true;
    marker->number = removed->number;
    marker->io.tally = removed->io.tally;
    tasks_.insert(tasks_.begin() + position, std::move(marker));
  }
  if (const Status stored = commit(); !stored) {
    if (is_in_file) tasks_.erase(tasks_.begin() + position);
    tasks_.insert(tasks_.begin() + position, std::move(removed));
    return stored.error();
  }
  return removed;
}

Status WantedFleet::remove_unfit(const std::string& name, const Commit& commit) {
  const std::vector<UnfitTask> before = unfit_;
  const auto named = std::ranges::find(before, name, [](const UnfitTask& task) { return task.stored.name; });
  if (named == before.end())
    return Error{ErrorCode::kNotFound, fmt::format("no task is named '{}'; `tideline fleet status -o json` lists them", name)};
  // Its second task was submitted with the same entry.
  std::erase_if(unfit_, [&](const UnfitTask& task) {
    return task.stored.spec == named->stored.spec && (task.stored.name == name || task.stored.name == second_task_name(name));
  });
  Status stored = commit();
  if (!stored) unfit_ = before;
  return stored;
}

ManagedTasks WantedFleet::take_tasks() {
  unfit_.clear();
  return std::exchange(tasks_, {});
}

void WantedFleet::replace_files(CoordinatorSetup next, HeldModels models) {
  setup_.fleet = std::move(next.fleet);
  setup_.file_sha256 = std::move(next.file_sha256);
  setup_.profiles = std::move(next.profiles);
  setup_.models = next.models;
  setup_.groups = next.groups;
  setup_.plan = std::move(next.plan);
  setup_.pending_profiles = std::move(next.pending_profiles);
  setup_.owner = std::move(next.owner);
  setup_.files = std::move(next.files);
  setup_.variables = std::move(next.variables);
  setup_.withheld_tasks = std::move(next.withheld_tasks);
  setup_.budgets = std::move(next.budgets);
  setup_.meter = std::move(next.meter);
  if (std::ranges::any_of(models_, [&](const auto& model) { return std::ranges::count(models, model) == 0; }))
    replaced_models_ = models_;
  models_ = std::move(models);
  ++revision_;
  note_new_files();
}

}  // namespace tideline::fleet
