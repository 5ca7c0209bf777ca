// Applies an edited fleet to a running coordinator (docs/internals/layers/control.md). Everything that can fail comes first, and
// changes nothing. A task that the edit does not affect keeps its runner, its feed and its streams.
#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/coordinator.h"
#include "control/coordinator/node_cameras.h"
#include "control/coordinator/state_keys.h"
#include "control/tasks/fleet_models.h"
#include "core/base/log.h"
#include "planning/fleet/power_budget.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kReloadPoll{100};
// The reply waits so long for deployments, and then lists their tasks as starting.
constexpr std::chrono::seconds kReloadDeployTime{60};

// `task` with what the coordinator, and not the file, says of `next`.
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

// Of the nodes that have a profile in both.
bool has_same_times(const std::vector<const Profile*>& before, const std::vector<const Profile*>& after) {
  for (std::size_t node = 0; node < before.size(); ++node)
    if (before[node] != nullptr && after[node] != nullptr && write_profile(*before[node]) != write_profile(*after[node]))
      return false;
  return true;
}

bool has_same_nodes(const std::vector<const Profile*>& before, const std::vector<const Profile*>& after) {
  return std::ranges::equal(before, after, [](const Profile* a, const Profile* b) { return (a == nullptr) == (b == nullptr); });
}

// The position of the one with its name and content; their number if there is none.
std::size_t equal_model(const HeldModels& models, const HeldModel& model) {
  const auto is_equal = [&](const auto& other) { return other->name == model.name && other->fingerprint == model.fingerprint; };
  return static_cast<std::size_t>(std::ranges::find_if(models, is_equal) - models.begin());
}

void warn_if_failed(const Status& status) {
  if (!status) log(LogLevel::kWarning, status.error().message);
}

}  // namespace

Result<std::string> Coordinator::reload(CoordinatorSetup next, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(check_options(next));
  TIDELINE_TRY(HeldModels models, hold_models(next.fleet, next.models, next.groups, next.owner,
                                              {.opens_stdin = !has_opened_stdin_}, {.cancel = cancel}));
  auto edit = std::make_unique<Edit>(Edit{std::move(next), std::move(models)});
  std::unique_lock lock(mutex_);
  Asked& asked = new_requests_.emplace_back();
  asked.request.command = ControlCommand::kReload;
  asked.edit = std::move(edit);
  std::future<std::string> reply = asked.promise.get_future();
  has_changed_ = true;
  changed_.notify_all();
  lock.unlock();
  if (setup_.is_stepped) step(false);
  while (reply.wait_for(kReloadPoll) != std::future_status::ready)
    if (cancel.cancelled() || failure()) return Error{ErrorCode::kCancelled, "[fleet] the coordinator is stopping"};
  return parse_answer(reply.get());
}

std::optional<Result<std::string>> Coordinator::go_on_with_reload(Asked& asked) {
  if (const std::unique_ptr<Edit> edit = std::move(asked.edit)) {
    auto changes = apply_edit(*edit);
    if (!changes) return Result<std::string>(changes.error());
    asked.decided = std::move(*changes);
    asked.settled_by = setup_.clock->now() + kReloadDeployTime;
  }
  const auto is_deploying = [](const auto& task) { return task->place && (!task->runner || task->deployment); };
  if (!setup_.leadership && !setup_.is_stepped && std::ranges::any_of(tasks_, is_deploying) &&
      setup_.clock->now() < asked.settled_by)
    return std::nullopt;
  nlohmann::json& stopped = (*asked.decided)["not_running"] = nlohmann::json::array();
  for (const auto& task : tasks_)
    if (!task->removed && task->state != TaskState::kRunning)
      stopped.push_back({{"name", task->task.name}, {"state", to_string(task->state)}, {"why", task->why}});
  for (const UnfitTask& task : unfit_)
    stopped.push_back({{"name", task.stored.name}, {"state", to_string(TaskState::kDown)}, {"why", task.why}});
  return Result<std::string>(asked.decided->dump(-1, ' ', true, nlohmann::json::error_handler_t::replace));
}

Result<nlohmann::json> Coordinator::apply_edit(Edit& edit) {
  if (edit.setup.revises && edit.setup.revises != site_)
    return Error{ErrorCode::kOverloaded, "[fleet] another reload came first"};
  TIDELINE_CHECK_OK(carry_models(edit));
  carry_profiles(edit.setup, edit.models);
  take_snapshot();
  const std::shared_ptr<const StoredFleet> stored = told_;
  auto edited = prepare_tasks(edit, *stored);
  const auto settle_feeds = [&] {
    std::vector<FleetTask> all;
    for (const auto& task : tasks_) all.push_back(task->task);
    feeds_.set_tasks(all);
    feeds_.close_unused(all);
    tend_inputs();
  };
  if (!edited) {
    settle_feeds();
    return edited.error();
  }
  nlohmann::json changes = changes_of(edit, *edited).json();
  const bool has_new_cluster = edit.setup.fleet.cluster != setup_.fleet.cluster;
  const bool has_new_policy = edit.setup.plan.policy != setup_.plan.policy ||
                              edit.setup.fleet.profile_margin != setup_.fleet.profile_margin ||
                              edit.setup.fleet.power_budget_w != setup_.fleet.power_budget_w;
  replace_tasks(std::move(*edited), edit.models);
  replace_site(edit);
  (void)awaits_profiles();
  settle_feeds();
  replan_after_edit(has_new_cluster, has_new_policy);
  (void)save();
  // These have read their task with the previous models.
  for (Asked& other : asked_)
    if (!other.decided) other.tasks.clear();
  {
    const std::lock_guard lock(mutex_);
    news_.push_back(fmt::format("reloaded; {}", fmt::join(change_lines(changes), "; ")));
  }
  make_known();
  return changes;
}

Status Coordinator::carry_models(Edit& edit) const {
  // Fitted variants stay together. Otherwise those of each scene would keep all models of another load in memory.
  bool has_new_variants = false;
  for (std::size_t m = 0; m < edit.models.size(); ++m)
    has_new_variants =
        has_new_variants || (edit.setup.fleet.models[m].is_fitted && equal_model(models_, *edit.models[m]) == models_.size());
  for (std::size_t m = 0; m < edit.models.size(); ++m) {
    std::shared_ptr<HeldModel>& model = edit.models[m];
    model->inputs.publisher = publisher_;
    if (const FleetModel& own = edit.setup.fleet.models[m];
        own.is_fitted && (has_new_variants || edit.models[own.full_model]->owner == model->owner))
      continue;
    if (const std::size_t present = equal_model(models_, *model); present < models_.size()) model = models_[present];
    if (edit.setup.fleet.models[m].is_live && !model->inputs.frames)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("[fleet] standard input is already open, and cannot be handed to a new or changed model '{}': "
                               "restart `fleet up` to apply this edit",
                               model->name)};
  }
  return {};
}

bool Coordinator::can_go_on(const Task& task, const FleetTask& next, const Edit& edit) const {
  const Fleet& fleet = edit.setup.fleet;
  if (models_[task.task.model] != edit.models[next.model] || setup_.fleet.periodic != fleet.periodic) return false;
  // Sinks decide what nodes send back. Beyond that they concern only the publisher, as priorities concern only the planner.
  if (task.task.answers.empty() != next.answers.empty() || needs_images(task.task) != needs_images(next)) return false;
  // The nodes' workers limit its requests in flight.
  const std::uint32_t limit = in_flight_max_of(setup_.fleet, setup_.profiles);
  const std::uint32_t next_limit = in_flight_max_of(fleet, edit.setup.profiles);
  if (in_flight_of(next, limit) != in_flight_of(next, next_limit)) return false;
  FleetTask same = numbered_like(task.task, next);
  same.answers = next.answers;
  same.priority = next.priority;
  // So does a new fit. The checks of a runner belong to the folder.
  if (same.lossy.folder == next.lossy.folder) same.lossy = next.lossy;
  // A node that publishes has its own copy of the zones.
  if (next.node_sinks.empty()) same.zones = next.zones;
  std::vector<std::size_t> nodes = task.nodes;
  nodes.insert(nodes.end(), task.runner_nodes.begin(), task.runner_nodes.end());
  nodes.insert(nodes.end(), task.task.devices.begin(), task.task.devices.end());
  // Whether a node holds a fall-back plan depends on that.
  const auto gains_or_loses_budget = [&](std::size_t node) {
    return !is_removed_node(fleet.cluster.nodes[node]) && has_power_budget(setup_.fleet, node) != has_power_budget(fleet, node);
  };
  if (next.frames.is_on_node() && std::ranges::any_of(nodes, gains_or_loses_budget)) return false;
  return same == next && !needs_new_connections(setup_.fleet.cluster, fleet.cluster, nodes);
}

Result<std::vector<Coordinator::EditedTask>> Coordinator::prepare_tasks(const Edit& edit, const StoredFleet& stored) {
  std::vector<ListedTask> listed = list_tasks(edit.setup.fleet, edit.setup.file_sha256, stored);
  TIDELINE_CHECK_OK(check_task_count(listed));
  std::vector<FleetTask> wanted;
  for (const ListedTask& task : listed)
    if (task.unfit.empty()) wanted.push_back(task.task);
  feeds_.set_tasks(wanted);
  std::map<std::string, Task*> present;
  for (const auto& task : tasks_) present[task->task.name] = task.get();
  const auto open_feed = [&](EditedTask& edited) -> Status {
    const FleetTask& task = edited.listed.task;
    const HeldModel& model = *edit.models[task.model];
    if (!task.devices.empty() || setup_.host_of) return {};
    if (model.group != nullptr) return lacks_devices(edit.setup.fleet, task);
    TIDELINE_CHECK_OK(check_leakage_file(edit.setup.fleet, task, *model.inputs.loaded));
    TIDELINE_CHECK_OK(check_task_inputs(edit.setup.fleet, task, *model.inputs.loaded));
    if (task.frames.is_on_node()) return NodeCameras::check(task, *model.inputs.loaded);
    TIDELINE_TRY(edited.feed, feeds_.feed_of(task, model.inputs));
    return {};
  };
  std::vector<EditedTask> tasks;
  for (ListedTask& entry : listed) {
    tasks.push_back({.listed = std::move(entry)});
    EditedTask& task = tasks.back();
    if (const auto found = present.find(task.listed.task.name); found != present.end()) task.present = found->second;
    if (!task.listed.unfit.empty() || task.listed.is_removed) continue;
    task.goes_on = task.present != nullptr && !task.present->removed && can_go_on(*task.present, task.listed.task, edit);
    if (task.goes_on) continue;
    const Status opened = open_feed(task);
    if (!opened && task.listed.spec.empty()) return opened.error();
    if (!opened) task.listed.unfit = opened.error().message;
  }
  TIDELINE_CHECK_OK(reconfigure_publisher(*publisher_, edit.setup.fleet, wanted));
  return tasks;
}

SiteChanges Coordinator::changes_of(const Edit& edit, const std::vector<EditedTask>& tasks) const {
  using enum SiteChanges::Kind;
  using enum SiteChanges::Fate;
  SiteChanges changes;
  std::set<const Task*> remaining;
  for (const EditedTask& task : tasks) {
    const FleetTask& next = task.listed.task;
    if (!task.listed.unfit.empty() || task.listed.is_removed) continue;
    if (task.present == nullptr || task.present->removed) {
      changes.add(kTasks, kAdded, next.name);
      continue;
    }
    remaining.insert(task.present);
    changes.add(kTasks, task.goes_on && numbered_like(task.present->task, next) == next ? kKept : kChanged, next.name);
    if (!task.goes_on && task.present->place) changes.add_restarted(next.name);
  }
  for (const auto& task : tasks_)
    if (!task->removed && !remaining.contains(task.get())) changes.add(kTasks, kRemoved, task->task.name);
  for (std::size_t m = 0; m < edit.models.size(); ++m) {
    const std::size_t present = model_index(setup_.fleet, edit.models[m]->name);
    const bool is_new = present == models_.size();
    const bool is_same = !is_new && models_[present]->fingerprint == edit.models[m]->fingerprint &&
                         has_same_times(setup_.profiles.of[present], edit.setup.profiles.of[m]);
    changes.add(kModels, is_new ? kAdded : is_same ? kKept : kChanged, edit.models[m]->name);
  }
  for (const auto& model : models_)
    if (model_index(edit.setup.fleet, model->name) == edit.models.size()) changes.add(kModels, kRemoved, model->name);
  changes.add_site(setup_.fleet, edit.setup.fleet);
  return changes;
}

void Coordinator::replace_tasks(std::vector<EditedTask> edited, const HeldModels& models) {
  std::vector<std::unique_ptr<Task>> before = std::exchange(tasks_, {});
  unfit_.clear();
  for (EditedTask& next : edited) {
    if (!next.listed.unfit.empty()) {
      unfit_.push_back({*next.listed.stored, next.listed.unfit});
      continue;
    }
    Task* const present = next.present;
    if (next.goes_on)
      tasks_.push_back(std::move(*std::ranges::find(before, present, [](const auto& one) { return one.get(); })));
    else
      tasks_.push_back(std::make_unique<Task>());
    Task& task = *tasks_.back();
    if (next.goes_on) next.listed.task.camera = task.task.camera;
    if (next.goes_on && task.task.lossy != next.listed.task.lossy) {
      // It is planned afresh with its new options. Its runner goes on until the new plan says where to.
      task.home.reset();
      task.has_settled_variant = false;
      task.place.reset();
      task.plan = {};
    }
    task.task = std::move(next.listed.task);
    task.spec = std::move(next.listed.spec);
    if (next.goes_on) continue;
    task.removed = next.listed.is_removed;
    task.feed = feeds_.adopt(task.task.name, std::move(next.feed));
    task.number = next_number_;
    next_number_ += task.task.sources.size();
    const StoredTask* const stored = next.listed.stored;
    task.tally = present != nullptr && stored != nullptr
                     ? present->tally
                     : std::make_shared<TaskTally>(stored != nullptr ? stored->counters : TaskCounters{}, *setup_.clock);
    if (stored != nullptr && stored->model_sha256 != models[task.task.model]->key) task.tally->forget_latencies();
    if (present == nullptr || task.removed) continue;
    // A higher rate needs admission, unless the task has only a part of its rate anyway.
    const bool is_lowered = present->place && present->rate_share < 1;
    task.was_admitted = present->was_admitted && (is_lowered || task.task.rate_hz <= present->task.rate_hz);
    task.predecessor = std::move(present->runner ? present->runner : present->predecessor);
    task.runs_locally = present->runs_locally || present->needs_local();
    task.computing_nodes = present->computing_nodes;
    // Its streams go on, or are drained before their successors.
    streams_->release(task.task.name);
    present->cameras.reset();
  }
  for (const auto& gone : before) {
    if (!gone) continue;
    if (gone->cameras) gone->cameras->end();
    let_go(std::move(gone->runner), true);
    gone->place.reset();
    gone->rests = true;
    advance(*gone);
  }
}

void Coordinator::replace_site(Edit& edit) {
  CoordinatorSetup& next = edit.setup;
  const bool has_new_cluster = next.fleet.cluster != setup_.fleet.cluster;
  // What is known of slow nodes and links outlasts a fit.
  bool has_other_models = false;
  for (std::size_t m = 0; m < models_.size(); ++m)
    has_other_models =
        has_other_models || (!setup_.fleet.models[m].is_fitted && std::ranges::count(edit.models, models_[m]) == 0);
  // It refers to the fleet and the models.
  costs_.reset();
  FleetProfiles profiles = next.profiles;
  for (const auto& [key, rows] : setup_.profiles.for_frames) {
    const std::size_t m = equal_model(edit.models, *models_[key.first]);
    const std::vector<const Profile*>& was = setup_.profiles.of[key.first];
    if (m < edit.models.size() && has_same_nodes(was, profiles.of[m]) && has_same_times(was, profiles.of[m]))
      profiles.for_frames[{m, key.second}] = rows;
  }
  setup_.fleet = std::move(next.fleet);
  setup_.file_sha256 = std::move(next.file_sha256);
  setup_.profiles = std::move(profiles);
  setup_.models = next.models;
  setup_.groups = next.groups;
  setup_.plan = std::move(next.plan);
  setup_.pending_profiles = std::move(next.pending_profiles);
  setup_.owner = std::move(next.owner);
  setup_.files = std::move(next.files);
  setup_.withheld_tasks = std::move(next.withheld_tasks);
  const bool has_replaced_models =
      std::ranges::any_of(models_, [&](const auto& model) { return std::ranges::find(edit.models, model) == edit.models.end(); });
  if (has_new_cluster || has_other_models) make_controller();
  if (has_replaced_models) replaced_models_ = models_;
  models_ = std::move(edit.models);
  if (std::ranges::any_of(setup_.fleet.models, &FleetModel::is_live)) has_opened_stdin_ = true;
  is_model_unchanged_.assign(models_.size(), false);
  plan_inputs_ = plan_inputs_key(setup_.file_sha256, setup_.fleet.cluster, keys_of(models_), next.profiles, setup_.plan);
  costs_ = std::make_unique<PlanCosts>(setup_.fleet, setup_.models, next.profiles, setup_.pending_profiles, transport_);
  {
    const std::lock_guard lock(mutex_);
    shown_profiles_ = std::make_shared<const FleetProfiles>(setup_.profiles);
    site_ = without_tasks(setup_.fleet);
  }
  setup_.budgets = std::move(next.budgets);
  setup_.load_again = std::move(next.load_again);
  keep_budgets();
  if (has_new_cluster) {
    use_->set_cluster(setup_.fleet.cluster);
    streams_->set_cluster(setup_.fleet.cluster);
    make_watch();
    watch_settled_by_ = setup_.clock->now() + kSettleTime;
    const auto is_gone = [&](std::size_t node) { return is_removed_node(setup_.fleet.cluster.nodes[node]); };
    std::erase_if(seen_.dead, is_gone);
    std::erase_if(seen_.broken, [&](const WatchedWay& way) { return is_gone(way.source) || is_gone(way.node); });
    std::erase_if(silent_, [&](const auto& entry) { return is_gone(entry.first); });
  }
  for (const auto& task : tasks_) {
    warn_if_failed(watch(task->task));
    // After a failure begin() tries again, and reports why.
    if (!task->removed && !task->cameras && task->task.frames.is_on_node()) warn_if_failed(feed(*task));
  }
  begin_streams();
}

void Coordinator::replan_after_edit(bool has_new_cluster, bool has_new_policy) {
  if (has_new_cluster) {
    suspect_links_.clear();
    nodes_sampled_.clear();
  }
  for (const auto& task : tasks_) {
    const auto is_possible = [&](const FleetTask& asked, const TaskPlacement& routes) {
      return !has_new_policy && is_valid(setup_.fleet, setup_.profiles, asked, routes);
    };
    task->interim.reset();
    if (task->home && !is_possible(task->task, *task->home)) task->home.reset();
    if (task->plan.tiled ? !has_new_cluster && !has_new_policy : is_possible(as_planned(*task), task->plan.routes)) continue;
    // Its runner goes on until the new plan says where to.
    task->place.reset();
    task->plan = {};
    task->tile_nodes.clear();
  }
  // Nodes may run new streams only when the state knows them. A full disk does not stop the fleet; its status says so.
  (void)save();
  (void)look();
  try_slow_nodes(controller_->update(observe(setup_.clock->now())));
  if (has_new_policy) {
    Reachable now = reachable();
    if (auto first = first_plan_of(now.fleet, setup_.profiles, now.history, setup_.readmit, quick_search(), setup_.plan)) {
      adopt_plan(now, std::move(*first));
      return;
    }
  }
  reconcile(setup_.readmit);
  for (const auto& task : tasks_)
    if (task->place && task->runner && !task->is_moving()) expect_traffic(*task);
}

}  // namespace tideline::fleet
