// What a coordinator does for those who ask it. What it accepts is stored before it has an effect, and what it refuses has none.
#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/api/piece_profile.h"
#include "control/coordinator/coordinator.h"
#include "control/coordinator/node_cameras.h"
#include "control/tasks/fleet_models.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "planning/fleet/second_task.h"
#include "planning/fleet/variant_admission.h"

namespace tideline::fleet {
namespace {

// For an upload and a short profile; `fleet submit` itself waits longer.
constexpr std::chrono::seconds kProfileWaitMax{120};

std::future<std::string> at_once(std::string answer) {
  std::promise<std::string> made;
  made.set_value(std::move(answer));
  return made.get_future();
}

// `remedy` follows each warning.
std::string with_warnings(nlohmann::json reply, const std::vector<std::string>& warnings, std::string_view remedy) {
  for (const std::string& warning : warnings) reply["warnings"].push_back(fmt::format("{}. {}", warning, remedy));
  return reply.dump();
}

}  // namespace

std::future<std::string> Coordinator::answer(std::string_view line) {
  try {
    auto request = parse_control(line);
    if (!request) return at_once(write_answer(request.error()));
    if (request->command == ControlCommand::kStatus) {
      const auto now = saved_view();
      return at_once(write_answer(status_json(*now, now->files ? edited_files(*now->files) : std::vector<std::string>())));
    }
    if (request->command == ControlCommand::kReload)
      return at_once(write_answer(Error{ErrorCode::kUnsupported, "[fleet] this coordinator cannot reload its files"}));
    if (request->command == ControlCommand::kDown) {
      const std::string reply = with_warnings(nlohmann::json{{"ending", true}}, streams_->unstoppable(""),
                                              "When the node is back, see `tideline status CLUSTER` to stop it");
      ending_ = true;
      return at_once(write_answer(reply));
    }
    const std::lock_guard lock(mutex_);
    Asked& asked = new_requests_.emplace_back();
    asked.request = std::move(*request);
    has_changed_ = true;
    changed_.notify_all();
    return asked.promise.get_future();
  } catch (const std::exception&) {
    report_exception("reading a control request");
    return at_once(write_answer(Error{ErrorCode::kOverloaded, "[fleet] out of memory or threads; try again later"}));
  }
}

std::vector<std::pair<std::promise<std::string>, std::string>> Coordinator::answer_requests() {
  std::vector<std::pair<std::promise<std::string>, std::string>> answers;
  for (auto asked = asked_.begin(); asked != asked_.end();) {
    std::optional<Result<std::string>> result;
    try {
      result = go_on_with(*asked);
    } catch (const std::exception&) {
      report_exception("handling a control request");
      result = Error{ErrorCode::kOverloaded, "[fleet] out of memory or threads; try again later"};
    }
    if (!result) {
      ++asked;
      continue;
    }
    answers.emplace_back(std::move(asked->promise), write_answer(*result));
    asked = asked_.erase(asked);
  }
  return answers;
}

std::optional<Result<std::string>> Coordinator::go_on_with(Asked& asked) {
  if (asked.request.command == ControlCommand::kReload) return go_on_with_reload(asked);
  if (asked.request.command == ControlCommand::kRemove) return remove(asked.request.name);
  if (asked.tasks.empty())
    if (const Status begun = begin_submission(asked); !begun) return Result<std::string>(begun.error());
  if (!asked.decided) {
    if (!watch_->is_settled() && setup_.clock->now() < asked.settled_by) return std::nullopt;
    if (look()) (void)follow_site(false);
    // The others of a group are like the first, and like its second task.
    if (awaits_profile(asked.tasks.front()) || awaits_profile(asked.tasks.back())) {
      const bool may_wait = setup_.clock->now() < asked.settled_by + kProfileWaitMax;
      for (const FleetTask* task : {&asked.tasks.front(), &asked.tasks.back()}) {
        const std::optional<Error> failure = costs_->failure_for(*task);
        // A node that is only busy may yet do it.
        if (failure && (!may_wait || failure->code != ErrorCode::kOverloaded || is_out_of_memory(*failure)))
          return Result<std::string>(*failure);
      }
      if (may_wait) return std::nullopt;
      return Result<std::string>(
          Error{ErrorCode::kDeadlineExceeded,
                "[fleet] the nodes have not yet profiled the task's model: see the coordinator's log, and submit it again"});
    }
    auto decided = submit(asked);
    if (!decided) return Result<std::string>(decided.error());
    asked.decided = std::move(*decided);
  }
  for (nlohmann::json& said : *asked.decided) {
    const auto found = std::find_if(tasks_.begin(), tasks_.end(), [&](const auto& task) {
      return !task->removed && task->task.name == said["name"].get_ref<const std::string&>();
    });
    if (said["admitted"] == false || found == tasks_.end()) continue;
    const Task& task = **found;
    if (task.place && !task.runner) return std::nullopt;
    // It has its place, and is put there as soon as its nodes let it.
    if (task.state != TaskState::kRunning) said["why"] = task.why;
  }
  return Result<std::string>(
      nlohmann::json{{"tasks", std::move(*asked.decided)}}.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace));
}

Status Coordinator::begin_submission(Asked& asked) {
  Fleet all = setup_.fleet;
  all.tasks.clear();
  // The name of a task that was removed is free.
  for (const auto& task : tasks_)
    if (!task->removed) all.tasks.push_back(task->task);
  TIDELINE_TRY(std::vector<FleetTask> tasks, parse_tasks(asked.request.task, "the task", all));
  if (tasks.size() > limits::kControlTasksMax || tasks_.size() + tasks.size() > limits::kCoordinatedTasksMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[fleet] at most {} tasks per request and {} in total: split the site between several coordinators",
                             limits::kControlTasksMax, limits::kCoordinatedTasksMax)};
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(check_leakage_file(all, task, *models_[task.model]->inputs.loaded));
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(check_task_inputs(all, task, *models_[task.model]->inputs.loaded));
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(watch(task));
  // Whether its frames can be had at all.
  for (const FleetTask& task : std::span(tasks).first(tasks.front().then ? 2 : 1)) {
    const ModelInputs& inputs = models_[task.model]->inputs;
    if (!task.frames.is_on_node()) TIDELINE_CHECK_OK(feeds_.feed_of(task, inputs));
    if (task.frames.is_on_node() && tasks.front().then) TIDELINE_CHECK_OK(NodeCameras::check(task, *inputs.loaded));
  }
  asked.tasks = std::move(tasks);
  asked.settled_by = setup_.clock->now() + kSettleTime;
  return {};
}

Result<nlohmann::json> Coordinator::submit(Asked& asked) {
  // Somebody else may have taken the name while its nodes were asked.
  for (const FleetTask& each : asked.tasks)
    for (const auto& task : tasks_)
      if (!task->removed && task->task.name == each.name)
        return Error{ErrorCode::kInvalidArgument, fmt::format("[fleet] task '{}' already exists", each.name)};
  const ReadmitLimits limits{.moves = asked.request.moves, .evictions = asked.request.evictions};
  Reachable now = reachable();
  Placement placement = current_placement(now.fleet, setup_.profiles, now.history);
  std::optional<FleetPlan> plan;
  std::map<std::size_t, std::string> put_off;  // by place in `now`: for whom
  std::vector<std::unique_ptr<Task>> added;
  std::string first_refusal;
  nlohmann::json answers = nlohmann::json::array();
  for (const FleetTask& each : asked.tasks) {
    nlohmann::json said{{"name", each.name},
                        {"admitted", false},
                        {"why", nullptr},
                        {"cut", nullptr},
                        {"moved", nlohmann::json::array()},
                        {"evicted", nlohmann::json::array()}};
    // The others of a group are like the first.
    std::string why = first_refusal;
    if (const auto stop = why.empty() ? what_stops(setup_.fleet, now.fleet, setup_.profiles, now.outage, each) : std::nullopt) {
      // What could not run at all is an error of who asks.
      if (!stop->is_outage && asked.tasks.size() == 1) return stop->error;
      why = stop->error.message;
    }
    if (why.empty()) {
      now.fleet.tasks.push_back(each);
      placement.push_back(std::nullopt);
      auto in = readmit_with_variants(now.fleet, setup_.profiles, placement, placement.size() - 1, limits, quick_search());
      if (!in && asked.tasks.size() == 1) return in.error();
      if (in && in->admitted) {
        auto task = std::make_unique<Task>();
        task->task = each;
        const std::string& variant = in->plan->tasks.back().variant;
        if (!variant.empty()) said["variant"] = variant;
        if (variant.empty() && loss_of(setup_.fleet, now.outage, each).empty()) task->home = in->placement.back();
        nlohmann::json spec = nlohmann::json::parse(asked.request.task, nullptr, false);
        spec.erase("count");
        // A second task is stored as the entry that makes it.
        spec["name"] = each.frames.kind == FrameOrigin::Kind::kCrops ? each.frames.text : each.name;
        task->spec = spec.dump();
        task->tally = std::make_shared<TaskTally>(TaskCounters{}, *setup_.clock);
        added.push_back(std::move(task));
        said["admitted"] = true;
        said["cut"] = in->plan->tasks.back().cut;
        now.fleet.tasks.back().tiled = in->plan->tasks.back().tiled;
        if (const auto& tiled = now.fleet.tasks.back().tiled) {
          added.back()->tile_nodes = tiled->tiling.nodes;
          if (!tiled->is_private) said["tiles"] = tiles_word(*tiled);
        }
        for (const auto& [kind, which] : {std::pair{"moved", &in->moved}, {"evicted", &in->evicted}})
          for (const std::size_t e : *which) said[kind].push_back(now.fleet.tasks[e].name);
        for (const std::size_t e : in->evicted) put_off[e] = each.name;
        placement = std::move(in->placement);
        plan = std::move(in->plan);
      } else {
        why = in ? in->why : in.error().message;
        now.fleet.tasks.pop_back();
        placement.pop_back();
      }
    }
    if (said["admitted"] == false) said["why"] = first_refusal = why;
    answers.push_back(std::move(said));
  }
  if (added.empty()) return answers;
  // In place of those that were removed and had the names, or behind all others.
  const std::size_t before = tasks_.size();
  std::vector<std::pair<std::size_t, std::unique_ptr<Task>>> replaced;
  for (std::unique_ptr<Task>& task : added) {
    const auto slot = static_cast<std::size_t>(
        std::find_if(tasks_.begin(), tasks_.end(), [&](const auto& other) { return other->task.name == task->task.name; }) -
        tasks_.begin());
    task->number = next_number_;
    next_number_ += task->task.sources.size();
    now.tasks.push_back(slot);
    if (slot == tasks_.size())
      tasks_.push_back(std::move(task));
    else
      replaced.emplace_back(slot, std::exchange(tasks_[slot], std::move(task)));
  }
  const std::vector<UnfitTask> unfit = unfit_;
  std::erase_if(unfit_, [&](const UnfitTask& other) {
    return std::any_of(tasks_.begin(), tasks_.end(),
                       [&](const auto& task) { return !task->removed && task->task.name == other.stored.name; });
  });
  if (const Status saved = save(); !saved) {
    for (auto& [slot, task] : replaced) tasks_[slot] = std::move(task);
    tasks_.resize(before);
    unfit_ = unfit;
    take_snapshot();
    return saved.error();
  }
  for (const nlohmann::json& said : answers)
    if (said["admitted"] == true) publisher_->forget_task(said["name"].get<std::string>());
  for (const auto& [e, whom] : put_off) {
    Task& task = *tasks_[now.tasks[e]];
    task.place.reset();
    task.why = fmt::format("preempted by '{}'", whom);
  }
  apply(now, *plan);
  return answers;
}

Result<std::string> Coordinator::remove(const std::string& name) {
  const auto found =
      std::find_if(tasks_.begin(), tasks_.end(), [&](const auto& task) { return !task->removed && task->task.name == name; });
  if (found == tasks_.end()) {
    const std::vector<UnfitTask> unfit = unfit_;
    const auto first = std::ranges::find(unfit, name, [](const UnfitTask& task) { return task.stored.name; });
    // Its second task has the same entry.
    const auto is_meant = [&](const UnfitTask& task) {
      return first != unfit.end() && task.stored.spec == first->stored.spec &&
             (task.stored.name == name || task.stored.name == second_task_name(name));
    };
    if (std::erase_if(unfit_, is_meant) > 0) {
      if (const Status saved = save(); !saved) {
        unfit_ = unfit;
        take_snapshot();
        return saved.error();
      }
      return nlohmann::json{{"removed", name}}.dump();
    }
    return Error{ErrorCode::kNotFound,
                 fmt::format("[fleet] no task is named '{}'; `tideline fleet status -o json` lists them", name)};
  }
  const auto at = found - tasks_.begin();
  std::unique_ptr<Task> gone = std::move(*found);
  if (is_in_file(name)) {
    auto left = std::make_unique<Task>();
    left->task = gone->task;
    left->removed = true;
    left->number = gone->number;
    left->tally = gone->tally;
    *found = std::move(left);
  } else {
    tasks_.erase(found);
  }
  if (const Status saved = save(); !saved) {
    if (is_in_file(name))
      tasks_[static_cast<std::size_t>(at)] = std::move(gone);
    else
      tasks_.insert(tasks_.begin() + at, std::move(gone));
    take_snapshot();
    return saved.error();
  }
  gone->place.reset();
  gone->rests = true;
  if (gone->cameras) gone->cameras->end();
  advance(*gone);
  // It may have been removed by itself.
  if (gone->task.then) (void)remove(second_task_name(name));
  reconcile(setup_.readmit);
  return with_warnings(nlohmann::json{{"removed", name}}, streams_->unstoppable(name),
                       "The coordinator stops it when the node is back");
}

}  // namespace tideline::fleet
