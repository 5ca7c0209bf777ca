// Applies an edited fleet to a running coordinator (docs/internals/decisions.md). Everything that can fail comes first, and
// changes nothing. A task that the edit does not affect keeps its runner, its feed and its streams.
#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/wanted/fleet_request.h"
#include "control/coordinator/wanted/task_edit.h"

namespace tideline::fleet {
namespace {

// The reply waits this long for deployments, and then lists their tasks as starting.
constexpr std::chrono::seconds kReloadDeployTime{60};
// The same for deployments that depend on a link to a server, which may take any time.
constexpr std::chrono::seconds kReloadServerTime{4};
// The same for all deployments of a checked edit. On a small board their warm-up runs alone take seconds.
constexpr std::chrono::seconds kCheckedEditTime{1};

// Replaces the edit's models with the running ones that are equal.
Status share_models(const FleetParts& parts, FleetEdit& edit) {
  const HeldModels& running = parts.wanted.models();
  const std::vector<FleetModel>& listed = edit.setup.fleet.models;
  // Fitted variants stay together. Otherwise those of each scene would keep all models of another load in memory.
  bool has_new_variants = false;
  for (std::size_t i = 0; i < edit.models.size(); ++i)
    if (listed[i].is_fitted && equal_model(running, *edit.models[i]) == running.size()) has_new_variants = true;
  for (std::size_t i = 0; i < edit.models.size(); ++i) {
    std::shared_ptr<HeldModel>& model = edit.models[i];
    model->inputs.publisher = parts.io.shared_publisher();
    if (listed[i].is_fitted && (has_new_variants || edit.models[listed[i].full_model]->owner == model->owner)) continue;
    if (const std::size_t present = equal_model(running, *model); present < running.size()) model = running[present];
    if (listed[i].is_live && !model->inputs.frames)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("standard input is already open, and cannot be handed to a new or changed model '{}': "
                               "restart `fleet up` to apply this edit",
                               model->name)};
  }
  return {};
}

// Opens the feeds and the sinks, which is the last step that can fail. The result points into `stored`.
Result<std::vector<EditedTask>> prepare_tasks(FleetParts& parts, const FleetEdit& edit, const StoredFleet& stored) {
  std::vector<ListedTask> listed = list_tasks(edit.setup.fleet, edit.setup.file_sha256, stored);
  TIDELINE_CHECK_OK(check_task_count(listed));
  std::vector<FleetTask> fitting;
  for (const ListedTask& task : listed)
    if (task.unfit.empty()) fitting.push_back(task.task);
  parts.io.feeds().set_tasks(fitting);
  parts.io.expect_posts(listed, edit.models);
  std::map<std::string, ManagedTask*> present;
  for (const auto& task : parts.wanted.tasks()) present[task->name()] = task.get();
  std::vector<EditedTask> tasks;
  for (ListedTask& entry : listed) {
    EditedTask& task = tasks.emplace_back(EditedTask{.listed = std::move(entry)});
    const FleetTask& next = task.listed.task;
    if (const auto found = present.find(next.name); found != present.end()) task.present = found->second;
    if (!task.is_wanted()) continue;
    if (task.present != nullptr) FleetPlanner::omit_refused_video(*task.present, task.listed.task);
    task.continues = task.present != nullptr && !task.present->is_removed &&
                     can_continue(parts.wanted, parts.costs.profiles(), *task.present, next, edit);
    if (task.continues) continue;
    // Its deployment reports a recording that was missing before this edit.
    if (edit.setup.is_site && task.present != nullptr && task.present->task.frames == next.frames &&
        !missing_recording(next).empty())
      continue;
    auto feed = parts.io.prepare_input(edit.setup.fleet, next, *edit.models[next.model]);
    if (feed) {
      task.feed = std::move(*feed);
    } else if (task.listed.spec.empty()) {
      Error error = std::move(feed).error();
      if (!error.place && !next.frames.text.empty()) error.place = FilePlace{next.frames.text};
      return error;
    } else {
      task.listed.unfit = feed.error().message;
    }
  }
  TIDELINE_CHECK_OK(reconfigure_publisher(parts.io.publisher(), edit.setup.fleet, fitting));
  return tasks;
}

// Closes the feeds that the wanted tasks do not use, whether the edit was applied or not.
void close_unused_feeds(FleetParts& parts) {
  std::vector<FleetTask> all;
  for (const auto& task : parts.wanted.tasks()) all.push_back(task->task);
  parts.io.feeds().set_tasks(all);
  parts.io.feeds().close_unused(all);
  parts.io.commit_inputs();
}

void continue_task(ManagedTask& task, ListedTask next) {
  next.task.camera = task.task.camera;
  if (task.task.lossy.options != next.task.lossy.options) FleetPlanner::plan_afresh(task);
  task.task = std::move(next.task);
  *task.io.deadline = task.task.deadline;
  task.spec = std::move(next.spec);
}

std::unique_ptr<ManagedTask> start_task(FleetParts& parts, EditedTask next, const HeldModels& models) {
  const StoredTask* const stored = next.listed.stored;
  ManagedTask* const present = next.present;
  auto task = parts.wanted.make_task(std::move(next.listed.task), std::move(next.listed.spec),
                                     stored != nullptr ? stored->counters : TaskCounters());
  task->is_removed = next.listed.is_removed;
  task->io.feed = parts.io.feeds().adopt(task->name(), std::move(next.feed));
  if (present != nullptr && stored != nullptr) task->io.tally = present->io.tally;
  if (stored != nullptr && stored->model_sha256 != models[task->task.model]->key) task->io.tally->forget_latencies();
  if (present == nullptr || task->is_removed) return task;
  parts.planner.inherit_admission(*present, *task, parts.wanted.model_of(present->task) == models[task->task.model]);
  const std::shared_ptr<HeldModel>& model = models[task->task.model];
  const bool has_new_noise =
      model != parts.wanted.model_of(present->task) && features_of(*model->inputs.loaded).has(Feature::kNoise);
  parts.deployer.hand_over(*present, *task, has_new_noise);
  // Its streams continue, or are drained before their successors.
  parts.io.streams().release(task->name());
  present->io.cameras.reset();
  return task;
}

void replace_tasks(FleetParts& parts, std::vector<EditedTask> edited, const HeldModels& models) {
  ManagedTasks before = parts.wanted.take_tasks();
  for (EditedTask& next : edited) {
    if (!next.listed.unfit.empty()) {
      parts.wanted.append(UnfitTask{*next.listed.stored, next.listed.unfit});
    } else if (next.continues) {
      std::unique_ptr<ManagedTask>& task = *std::ranges::find(before, next.present, [](const auto& one) { return one.get(); });
      // The edit may be the remedy.
      parts.deployer.refusals().clear(*task);
      continue_task(*task, std::move(next.listed));
      parts.wanted.append(std::move(task));
    } else {
      parts.wanted.append(start_task(parts, std::move(next), models));
    }
  }
  for (const auto& task : before) {
    if (!task) continue;
    TaskIo::end_cameras(*task);
    parts.deployer.stop(*task, {.cause = {ErrorCode::kCancelled, "an edit has replaced or removed it"}},
                        TaskDeployer::Requests::kDrain);
    if (parts.wanted.setup().is_site && parts.wanted.find(task->name()) == nullptr)
      parts.io.publisher().forget_sensor(task->name(), std::nullopt);
  }
}

void replace_site(FleetParts& parts, FleetEdit edit, bool has_new_cluster) {
  const WantedFleet& wanted = parts.wanted;
  // The estimated speeds of nodes and links outlast a fit, which changes only fitted variants.
  bool has_other_models = false;
  for (std::size_t i = 0; i < wanted.models().size(); ++i)
    if (!wanted.fleet().models[i].is_fitted && std::ranges::count(edit.models, wanted.models()[i]) == 0) has_other_models = true;
  parts.costs.stop();
  FleetProfiles profiles = parts.costs.with_frame_profiles(edit.setup.profiles, edit.models);
  parts.wanted.replace_files(std::move(edit.setup), std::move(edit.models));
  parts.costs.start(std::move(profiles));
  if (has_new_cluster || has_other_models) parts.speed.start();
  parts.budgets.follow(parts);
  parts.io.follow_edit(has_new_cluster);
  if (has_new_cluster) parts.health.restart();
  for (const auto& task : wanted.tasks()) {
    warn_if_failed(parts.health.watch_task(task->task));
    // After a failure the deployment tries again, and reports the cause.
    if (!task->is_removed && !task->io.cameras && task->task.frames.is_on_node()) warn_if_failed(parts.io.open_input(*task));
  }
  parts.data_budget.update();
  parts.io.begin_streams();
  (void)parts.costs.awaits_profiles(parts.health.seen().dead);
}

// Returns SiteChanges::json().
Result<nlohmann::json> apply_edit(FleetParts& parts, FleetEdit edit) {
  TIDELINE_CHECK_OK(share_models(parts, edit));
  parts.costs.add_submitted_profiles(edit.setup, edit.models);
  parts.state.take_snapshot();
  const std::shared_ptr<const StoredFleet> stored = parts.state.snapshot();
  auto edited = prepare_tasks(parts, edit, *stored);
  if (!edited) {
    close_unused_feeds(parts);
    return edited.error();
  }
  const CoordinatorSetup &before = parts.wanted.setup(), &after = edit.setup;
  nlohmann::json changes = changes_of(parts.wanted, parts.costs.profiles(), edit, *edited).json();
  const std::string summary = fmt::format("{}", fmt::join(change_lines(changes), "; "));
  const bool has_new_cluster = after.fleet.cluster != before.fleet.cluster;
  const bool has_new_policy = after.plan.policy != before.plan.policy ||
                              after.fleet.profile_margin != before.fleet.profile_margin ||
                              after.fleet.power_budget_w != before.fleet.power_budget_w;
  log_decision("request: reload (new_cluster={} new_policy={}): {}", has_new_cluster, has_new_policy, summary);
  replace_tasks(parts, std::move(*edited), edit.models);
  replace_site(parts, std::move(edit), has_new_cluster);
  close_unused_feeds(parts);
  parts.planner.discard_invalid_places(has_new_cluster, has_new_policy);
  // Nodes may run new streams only when the state knows them. A full disk does not stop the fleet; its status says so.
  (void)parts.state.save();
  parts.planner.replan_after_edit(has_new_policy);
  (void)parts.state.save();
  parts.news.add("reloaded; " + summary);
  parts.publish();
  return changes;
}

nlohmann::json stopped_tasks(const WantedFleet& wanted) {
  nlohmann::json stopped = nlohmann::json::array();
  for (const auto& task : wanted.tasks())
    if (!task->is_removed && task->state() != TaskState::kRunning)
      stopped.push_back({{"name", task->name()},
                         {"state", to_string(task->state())},
                         {"why", task->run.life.cause.message},
                         {"starting", task->is_starting()}});
  for (const UnfitTask& task : wanted.unfit_tasks())
    stopped.push_back(
        {{"name", task.stored.name}, {"state", to_string(TaskState::kDown)}, {"why", task.why}, {"starting", false}});
  return stopped;
}

class ReloadRequest final : public FleetRequest {
 public:
  explicit ReloadRequest(FleetEdit edit) : is_checked_(edit.setup.is_checked_edit), edit_(std::move(edit)) {}

  Reply poll(FleetParts& parts) override {
    if (std::optional<FleetEdit> edit = std::exchange(edit_, std::nullopt)) {
      auto changes = apply_edit(parts, std::move(*edit));
      if (!changes) {
        log_decision("request: the reload is refused: {}", changes.error().message);
        return changes.error();
      }
      changes_ = std::move(*changes);
      applied_at_ = parts.clock.now();
    }
    const CoordinatorSetup& setup = parts.wanted.setup();
    const auto is_deploying = [&](const auto& task) {
      return task->assigned.place && (!task->run.runner || task->run.attempt) &&
             parts.clock.now() - applied_at_ < (parts.deployer.waits_for_server(*task) ? kReloadServerTime : kReloadDeployTime);
    };
    const bool waits =
        !setup.leadership && !setup.is_stepped && !(is_checked_ && parts.clock.now() - applied_at_ >= kCheckedEditTime);
    if (waits && std::ranges::any_of(parts.wanted.tasks(), is_deploying)) return std::nullopt;
    changes_["not_running"] = stopped_tasks(parts.wanted);
    return changes_.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
  }

 private:
  const bool is_checked_;
  std::optional<FleetEdit> edit_;  // until it is applied
  nlohmann::json changes_;
  SteadyTime applied_at_{};
};

}  // namespace

std::unique_ptr<FleetRequest> make_reload(CoordinatorSetup next, HeldModels models) {
  return std::make_unique<ReloadRequest>(FleetEdit{std::move(next), std::move(models)});
}

}  // namespace tideline::fleet
