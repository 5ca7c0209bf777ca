#include "control/watch/edit_check.h"

#include <algorithm>

#include "control/coordinator/held_model.h"
#include "control/launch/fleet_load.h"
#include "control/tasks/fleet_events.h"
#include "control/tasks/fleet_models.h"
#include "control/tasks/task_feeds.h"
#include "control/watch/site_editor.h"
#include "planning/fleet/fleet_loader.h"

namespace tideline::watch {
namespace {

// A port cannot be opened twice, a command should not run twice, and a camera may allow only one connection.
bool can_try_source(const fleet::FleetTask& task, const fleet::Fleet& before) {
  using Kind = fleet::FrameOrigin::Kind;
  const fleet::FrameOrigin& frames = task.frames;
  if (frames.is_on_node() || frames.kind == Kind::kCommand) return false;
  // The edit has not caused that, and only this task is down.
  if (const std::string file = fleet::missing_recording(task); !file.empty())
    return std::ranges::count(before.tasks, file, fleet::missing_recording) == 0;
  if (frames.kind != Kind::kAddress && !frames.listens()) return true;
  return std::ranges::none_of(before.tasks, [&](const fleet::FleetTask& other) {
    return other.frames.text == frames.text && other.frames.hwaccel == frames.hwaccel;
  });
}

Status check_sources(const fleet::LoadedFleet& loaded, const fleet::Fleet& before, const Control& control) {
  const fleet::Fleet& fleet = loaded.fleet;
  TIDELINE_TRY(const fleet::HeldModels models,
               fleet::hold_models(fleet, loaded.models, loaded.groups, nullptr, {.opens_stdin = false}, control));
  fleet::TaskFeeds feeds(fleet.tasks, std::nullopt, fleet.folder, "");
  // The check listens at new addresses for a moment.
  std::vector<fleet::ExpectedTask> expected;
  expected.reserve(fleet.tasks.size());
  for (const fleet::FleetTask& task : fleet.tasks) expected.push_back({&task, models[task.model]->inputs.loaded});
  feeds.expect_posts(expected);
  for (const fleet::FleetTask& task : fleet.tasks) {
    if (!task.devices.empty()) continue;
    const fleet::ModelInputs& inputs = models[task.model]->inputs;
    TIDELINE_CHECK_OK(fleet::check_leakage_file(fleet, task, *inputs.loaded));
    TIDELINE_CHECK_OK(fleet::check_task_inputs(fleet, task, *inputs.loaded));
    TIDELINE_CHECK_OK(fleet::check_model_takes_frames(task, *inputs.loaded));
    if (can_try_source(task, before)) TIDELINE_CHECK_OK(feeds.feed_of(task, inputs));
  }
  return {};
}

Result<std::vector<std::string>> check_edit(const TaskCaller& caller, site::Host& host, site::FolderEdit& edit,
                                            const EditCheck& check) {
  TIDELINE_TRY(const fleet::Fleet staged, host.load_fleet(caller.control.cancel, &edit));
  TIDELINE_CHECK_OK(fleet::check_sink_classes(staged, &check.before));
  TIDELINE_CHECK_OK(fleet::check_sinks(staged, check.before));
  fleet::UpdateTrial trial = check.trial;
  if (trial.folder.empty()) trial.folder = fleet::kept_models_folder(host.fleet_file() + ".state");
  const auto fit = [&](fleet::Profiling profiling) -> Result<std::vector<std::string>> {
    TIDELINE_TRY(const fleet::LoadedFleet loaded, load_fleet_to_run(caller, staged, profiling, check.profile_seconds));
    TIDELINE_CHECK_OK(check_sources(loaded, check.before, caller.control));
    std::vector<std::string> notes;
    // Otherwise admission decides once their nodes are back.
    if (std::ranges::none_of(loaded.pending, &fleet::PendingProfiles::has_waiting_tasks)) {
      TIDELINE_TRY(notes, fit_tasks(edit, loaded.fleet, loaded.profiles, check.tasks));
    }
    TIDELINE_CHECK_OK(fleet::check_new_versions(caller, trial, loaded.fleet, loaded.profiles, loaded.models));
    return notes;
  };
  auto notes = fit(fleet::Profiling::kToEdit);
  if (notes || notes.error().code != ErrorCode::kInfeasible || staged.cluster.nodes.size() == 1) return notes;
  return fit(fleet::Profiling::kToStart);
}

}  // namespace

Result<std::vector<std::string>> check_and_commit(const TaskCaller& caller, site::Host& host, site::FolderEdit& edit,
                                                  const EditCheck& check) {
  auto notes = check_edit(caller, host, edit, check);
  if (!notes) return edit.with_final_paths(notes.error());
  TIDELINE_CHECK_OK(caller.control.check());
  TIDELINE_CHECK_OK(edit.commit());
  return notes;
}

}  // namespace tideline::watch
