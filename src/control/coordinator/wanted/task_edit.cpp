#include "control/coordinator/wanted/task_edit.h"

#include <algorithm>
#include <set>

#include "control/coordinator/observed/fleet_costs.h"
#include "core/platform/environment.h"

namespace tideline::fleet {
namespace {

// Returns `task` with those values of `next` that the coordinator sets, and not the file.
FleetTask numbered_like(FleetTask task, const FleetTask& next) {
  task.model = next.model;
  task.camera = next.camera;
  task.avoided = next.avoided;
  task.devices_take = next.devices_take;
  return task;
}

bool needs_images(const FleetTask& task) { return std::ranges::any_of(task.answers, &answers::AnswerSink::wants_pictures); }

std::uint32_t in_flight_of(const FleetTask& task, std::uint32_t limit) {
  if (task.frames.is_submitted()) return limit;
  std::uint32_t sum = 0;
  for (std::size_t i = 0; i < task.sources.size(); ++i) sum += pace_of(task, i, {.in_flight_max = limit}).in_flight;
  return sum;
}

bool has_new_secret(const FleetTask& task, const CoordinatorSetup& before, const CoordinatorSetup& after) {
  const auto names = variables_in(task.frames.text);
  return task.frames.kind == FrameOrigin::Kind::kAddress && names && std::ranges::any_of(*names, [&](const std::string& name) {
           const auto was = before.variables.find(name), is = after.variables.find(name);
           return is != after.variables.end() && (was == before.variables.end() || was->second != is->second);
         });
}

}  // namespace

bool can_continue(const WantedFleet& wanted, const FleetProfiles& profiles, const ManagedTask& task, const FleetTask& next,
                  const FleetEdit& edit) {
  const Fleet &before = wanted.fleet(), &after = edit.setup.fleet;
  if (wanted.model_of(task.task) != edit.models[next.model] || before.periodic != after.periodic) return false;
  if (has_new_secret(next, wanted.setup(), edit.setup)) return false;
  // Sinks decide what nodes send back. Beyond that they concern only the publisher, as priorities concern only the planner.
  if (task.task.answers.empty() != next.answers.empty() || needs_images(task.task) != needs_images(next)) return false;
  // The nodes' workers limit its requests in flight.
  if (in_flight_of(next, in_flight_max_of(before, profiles)) != in_flight_of(next, in_flight_max_of(after, edit.setup.profiles)))
    return false;
  FleetTask same = numbered_like(task.task, next);
  same.answers = next.answers;
  same.priority = next.priority;
  // A new camera may lengthen the deadlines of a site. The others then keep their limit of requests in flight.
  const std::uint32_t in_flight_max = in_flight_max_of(before, profiles);
  const bool is_camera =
      next.frames.kind == FrameOrigin::Kind::kAddress || (next.frames.kind == FrameOrigin::Kind::kCamera && next.devices.empty());
  if (is_camera && next.deadline > same.deadline &&
      (wanted.setup().is_site || in_flight_of(same, in_flight_max) == in_flight_of(next, in_flight_max)))
    same.deadline = next.deadline;
  // A new fit also concerns only the planner, but the checks of a runner belong to the folder.
  if (same.lossy.folder == next.lossy.folder) same.lossy = next.lossy;
  // A node that publishes has its own copy of the zones.
  if (next.node_sinks.empty()) same.zones = next.zones;
  std::vector<std::size_t> nodes = task.assigned.nodes;
  nodes.insert(nodes.end(), task.run.deployed.nodes.begin(), task.run.deployed.nodes.end());
  nodes.insert(nodes.end(), task.task.devices.begin(), task.task.devices.end());
  return same == next && !needs_new_connections(before.cluster, after.cluster, nodes);
}

SiteChanges changes_of(const WantedFleet& wanted, const FleetProfiles& profiles, const FleetEdit& edit,
                       const std::vector<EditedTask>& tasks) {
  using enum SiteChanges::Kind;
  using enum SiteChanges::Fate;
  SiteChanges changes;
  std::set<const ManagedTask*> remaining;
  for (const EditedTask& task : tasks) {
    const FleetTask& next = task.listed.task;
    if (!task.is_wanted()) continue;
    if (task.present == nullptr || task.present->is_removed) {
      changes.add(kTasks, kAdded, next.name);
      continue;
    }
    remaining.insert(task.present);
    changes.add(kTasks, task.continues && numbered_like(task.present->task, next) == next ? kKept : kChanged, next.name);
    if (!task.continues && task.present->assigned.place) changes.add_restarted(next.name);
  }
  for (const auto& task : wanted.tasks())
    if (!task->is_removed && !remaining.contains(task.get())) changes.add(kTasks, kRemoved, task->name());
  const HeldModels& models = wanted.models();
  for (std::size_t model = 0; model < edit.models.size(); ++model) {
    const std::size_t present = model_index(wanted.fleet(), edit.models[model]->name);
    const bool is_new = present == models.size();
    const bool is_same = !is_new && models[present]->fingerprint == edit.models[model]->fingerprint &&
                         has_same_times(profiles.of[present], edit.setup.profiles.of[model]);
    changes.add(kModels, is_new ? kAdded : is_same ? kKept : kChanged, edit.models[model]->name);
  }
  for (const auto& model : models)
    if (model_index(edit.setup.fleet, model->name) == edit.models.size()) changes.add(kModels, kRemoved, model->name);
  changes.add_site(wanted.fleet(), edit.setup.fleet);
  return changes;
}

}  // namespace tideline::fleet
