// Task: a TaskSpec with its model, source, cluster and plan. `run`, `tiles`, `serve`, `detector` and the library all take these
// steps:
//
//   TIDELINE_TRY(const auto task, load_task(spec, caller));
//   TIDELINE_CHECK_OK(plan_task(*task, caller));
//   TIDELINE_TRY(const auto hosted, HostedTask::open(*task, {.nodes = task->cluster}, caller.control));   // hosted_task.h
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "control/api/caller.h"
#include "control/api/found_config.h"
#include "net/access/node_access.h"
#include "planning/choose/lossy_options.h"
#include "planning/choose/refused_video.h"
#include "planning/task/task_spec.h"
#include "runtime/pipeline/live_input.h"

namespace tideline {

struct PrivateRun;

struct Task {
  TaskSpec spec;  // with the files that its names have been resolved to
  LoadedModel loaded;
  Cluster cluster = {};  // without nodes: this process
  NodeAccess access = {};
  std::unique_ptr<LiveInput> live = nullptr;        // null: the inputs are files, or a caller submits them
  std::shared_ptr<PrivateRun> two_party = nullptr;  // without its transports
  // Temporary files that `spec` names.
  FoundConfig config = {};
  std::optional<TempFolder> samples = {};
  std::optional<TempFolder> lossy_files = {};
  RefusedVideo refused_video = {};  // Set by avoid_missing_feature().

  // Set by plan_task().
  PlanAnswer chosen = {};
  std::unique_ptr<Task> second = nullptr;
  bool lacks_node_profile = false;  // A node could not be asked, so this host's profile stands for its own.
  // If short profiles were used: has the nodes start the full measurement. That disturbs the times of a run, so call it after.
  std::function<void()> refine = {};

  // The one that the plan uses; null: none.
  const FirstStageOption* first_stage() const {
    const bool has_one = chosen.cascade && chosen.cascade->is_chosen && spec.choice.lossy && spec.choice.lossy->first_stage;
    return has_one ? &*spec.choice.lossy->first_stage : nullptr;
  }
};

// Checks the options, resolves the names, waits for a live source's first frame, and loads the model. Contacts no node.
// `known`: features of the caller's own, such as Feature::kVerify.
Result<std::unique_ptr<Task>> load_task(TaskSpec spec, const TaskCaller& caller, Features known = {});

// Profiles and plans the model, and loads and plans its second model. kInfeasible names the limits that no plan keeps.
Status plan_task(Task& task, const TaskCaller& caller);

// If a node of an automatic plan has refused it for lack of a feature: rules out the plan's video, or else removes the links to
// that node, so that plan_task() can be called again, and returns true.
bool avoid_missing_feature(Task& task, const Error& refusal, const TaskCaller& caller);

// Writes a synthetic crop to the folder, to load and profile a model with, and returns its path.
Result<std::string> write_sample_crop(const TempFolder& folder);

}  // namespace tideline
