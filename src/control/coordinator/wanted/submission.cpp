// `fleet submit`: checks the tasks, waits for their nodes' probes and profiles, admits them, and waits for their deployments.
#include <algorithm>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/api/piece_profile.h"
#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/node_cameras.h"
#include "control/coordinator/planning/unavailable_nodes.h"
#include "control/coordinator/wanted/fleet_request.h"
#include "control/tasks/fleet_models.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/fleet/variant_admission.h"

namespace tideline::fleet {
namespace {

// The time for an upload and a short profile. `fleet submit` itself waits longer.
constexpr std::chrono::seconds kProfileWaitMax{120};

// The plan that grows as the tasks of one request are admitted.
struct GrowingPlan {
  PlanningInput input;
  Placement placement;
  std::optional<FleetPlan> plan = {};
  FleetPlanner::Reasons reasons = {};
  ManagedTasks added = {};
};

nlohmann::json refused_verdict(const FleetTask& task, nlohmann::json why) {
  return {{"name", task.name},
          {"admitted", false},
          {"why", std::move(why)},
          {"cut", nullptr},
          {"moved", nlohmann::json::array()},
          {"evicted", nlohmann::json::array()}};
}

class Submission final : public FleetRequest {
 public:
  explicit Submission(ControlRequest request) : request_(std::move(request)) {}

  Reply poll(FleetParts& parts) override {
    if (!verdicts_) {
      const Result<bool> is_ready = prepare(parts);
      if (is_ready && !*is_ready) return std::nullopt;
      auto verdicts = is_ready ? admit_all(parts) : is_ready.error();
      if (!verdicts) {
        // The request itself is not logged, because its addresses may hold passwords.
        log_decision("request: the submission is refused: {}", verdicts.error().message);
        return verdicts.error();
      }
      verdicts_ = std::move(*verdicts);
    }
    for (nlohmann::json& verdict : *verdicts_) {
      const ManagedTask* const task = parts.wanted.find(verdict["name"].get<std::string>());
      if (verdict["admitted"] == false || task == nullptr) continue;
      if (task->is_starting()) return std::nullopt;
      // It has been admitted, and is deployed as soon as its nodes allow it.
      if (task->state() != TaskState::kRunning) verdict["why"] = task->run.life.cause.message;
    }
    return nlohmann::json{{"tasks", std::move(*verdicts_)}}.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
  }

 private:
  Status parse(FleetParts& parts);
  Result<bool> prepare(FleetParts& parts);
  bool can_run_without_profiles(const FleetParts& parts) const;
  Result<nlohmann::json> admit_all(FleetParts& parts) const;
  std::optional<PolicyDecision> ask_policy(const FleetParts& parts) const;
  Result<nlohmann::json> follow_policy(FleetParts& parts, PolicyDecision decision) const;
  Status admit(FleetParts& parts, const FleetTask& task, GrowingPlan& growing, nlohmann::json& verdict) const;
  std::string spec_of(const FleetTask& task) const;

  const ControlRequest request_;
  std::vector<FleetTask> tasks_;
  std::uint64_t revision_ = 0;  // of the fleet whose models `tasks_` refer to
  SteadyTime settled_by_{};     // A node that has not responded by then counts as dead.
  std::optional<nlohmann::json> verdicts_;
};

Status Submission::parse(FleetParts& parts) {
  const WantedFleet& wanted = parts.wanted;
  Fleet all = wanted.fleet();
  all.tasks.clear();
  // The name of a removed task is free.
  for (const auto& task : wanted.tasks())
    if (!task->is_removed) all.tasks.push_back(task->task);
  TIDELINE_TRY(std::vector<FleetTask> tasks, parse_tasks(request_.task, "the task", all));
  if (tasks.size() > limits::kControlTasksMax || wanted.tasks().size() + tasks.size() > limits::kCoordinatedTasksMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("at most {} tasks per request and {} in total: split the site between several coordinators",
                             limits::kControlTasksMax, limits::kCoordinatedTasksMax)};
  TIDELINE_CHECK_OK(check_online_policy(wanted.setup().plan.policy, all.cluster, tasks));
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(check_leakage_file(all, task, *wanted.model_of(task)->inputs.loaded));
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(check_task_inputs(all, task, *wanted.model_of(task)->inputs.loaded));
  for (const FleetTask& task : tasks) TIDELINE_CHECK_OK(parts.health.watch_task(task));
  // The other tasks of a group have the same kind of input as the first one and its second task.
  for (const FleetTask& task : std::span(tasks).first(tasks.front().then ? 2 : 1)) {
    const ModelInputs& inputs = wanted.model_of(task)->inputs;
    if (!task.frames.is_on_node()) TIDELINE_CHECK_OK(parts.io.feeds().feed_of(task, inputs));
    if (task.frames.is_on_node() && tasks.front().then) TIDELINE_CHECK_OK(NodeCameras::check(task, *inputs.loaded));
  }
  tasks_ = std::move(tasks);
  revision_ = wanted.revision();
  settled_by_ = parts.clock.now() + kSettleTime;
  return {};
}

// Whether the tasks can do without the nodes that have no profile yet.
bool Submission::can_run_without_profiles(const FleetParts& parts) const {
  return std::ranges::all_of(tasks_, [&](FleetTask task) {
    avoid_unprofiled_nodes(parts.wanted.fleet(), parts.costs.profiles(), task);
    return check_profiles(parts.wanted.fleet(), parts.costs.profiles(), task).has_value();
  });
}

// Returns whether the tasks can be planned now.
Result<bool> Submission::prepare(FleetParts& parts) {
  if (tasks_.empty() || revision_ != parts.wanted.revision()) TIDELINE_CHECK_OK(parse(parts));
  if (!parts.health.probes().is_settled() && parts.clock.now() < settled_by_) return false;
  if (parts.health.update()) (void)parts.planner.follow_site(false);
  const std::set<std::size_t>& dead = parts.health.seen().dead;
  if (!parts.costs.awaits_profile(tasks_.front(), dead) && !parts.costs.awaits_profile(tasks_.back(), dead)) return true;
  const bool may_wait = parts.clock.now() < settled_by_ + kProfileWaitMax;
  for (const FleetTask* task : {&tasks_.front(), &tasks_.back()}) {
    const std::optional<Error> failure = parts.costs.failure_for(*task);
    // A node that is only busy may still succeed.
    if (failure && (!may_wait || !lacks_capacity(*failure) || is_out_of_memory(*failure)))
      return can_run_without_profiles(parts) ? Result<bool>(true) : *failure;
  }
  if (may_wait) return false;
  if (can_run_without_profiles(parts)) return true;
  return Error{ErrorCode::kDeadlineExceeded,
               "the nodes have not yet profiled the task's model: see the coordinator's log, and submit it again"};
}

std::string Submission::spec_of(const FleetTask& task) const {
  nlohmann::json spec = nlohmann::json::parse(request_.task, nullptr, false);
  spec.erase("count");
  // A second task is stored as the entry that creates it.
  spec["name"] = task.frames.kind == FrameOrigin::Kind::kCrops ? task.frames.text : task.name;
  return spec.dump();
}

// Sets "admitted" or "why". An error means that the request is wrong, since the task could not run on a working site either.
Status Submission::admit(FleetParts& parts, const FleetTask& task, GrowingPlan& growing, nlohmann::json& verdict) const {
  Fleet& fleet = growing.input.fleet;
  const Outage& outage = growing.input.outage;
  if (const auto stop = what_stops(parts.wanted.fleet(), fleet, parts.costs.profiles(), outage, task)) {
    verdict["why"] = stop->error.message;
    return stop->is_outage ? Status() : stop->error;
  }
  fleet.tasks.push_back(task);
  growing.placement.emplace_back();
  auto outcome = parts.planner.searches().run([&] {
    return readmit_with_variants(
        fleet, parts.costs.profiles(), growing.placement, growing.placement.size() - 1,
        {.moves = request_.moves.value_or(0), .evictions = request_.evictions, .may_deepen = !request_.moves},
        parts.planner.search_options().quick);
  });
  if (!outcome || !outcome->admitted) {
    fleet.tasks.pop_back();
    growing.placement.pop_back();
    verdict["why"] = outcome ? outcome->why : outcome.error().message;
    return outcome ? Status() : outcome.error();
  }
  const FleetTaskPlan& plan = outcome->plan->tasks.back();
  TaskAssignment& assigned = growing.added.emplace_back(parts.wanted.make_task(task, spec_of(task), {}))->assigned;
  assigned.verdict.arrival = parts.online.next_arrival() + growing.added.size();
  verdict["admitted"] = true;
  verdict["cut"] = plan.cut;
  if (!plan.variant.empty()) verdict["variant"] = plan.variant;
  if (plan.variant.empty() && task.avoided.empty() && loss_of(parts.wanted.fleet(), outage, task).empty())
    assigned.home = outcome->placement.back();
  fleet.tasks.back().tiled = plan.tiled;
  if (plan.tiled) assigned.tile_nodes = plan.tiled->tiling.nodes;
  if (plan.tiled && !plan.tiled->is_private) verdict["tiles"] = tiles_word(*plan.tiled);
  for (const std::size_t moved : outcome->moved) verdict["moved"].push_back(fleet.tasks[moved].name);
  for (const std::size_t evicted : outcome->evicted) {
    verdict["evicted"].push_back(fleet.tasks[evicted].name);
    growing.reasons[evicted] = fmt::format("preempted by '{}'", task.name);
  }
  growing.placement = std::move(outcome->placement);
  growing.plan = std::move(outcome->plan);
  return {};
}

// Returns nothing if the default search decides instead. That search also explains why a task could not run even alone.
std::optional<PolicyDecision> Submission::ask_policy(const FleetParts& parts) const {
  if (request_.moves.value_or(0) > 0 || request_.evictions > 0) return std::nullopt;
  // A policy might admit a second task without its first.
  if (tasks_.front().then) return std::nullopt;
  std::optional<PolicyDecision> decision = parts.online.decide(tasks_);
  if (!decision) return std::nullopt;
  const Fleet& whole = parts.wanted.fleet();
  const Outage& outage = parts.speed.facts().basis;
  const Fleet site = without(whole, outage);
  const auto is_stopped = [&](const FleetTask& task) {
    return what_stops(whole, site, parts.costs.profiles(), outage, task).has_value();
  };
  // The other tasks of a group are like the first one.
  if (is_stopped(tasks_.front())) return std::nullopt;
  return decision;
}

Result<nlohmann::json> Submission::follow_policy(FleetParts& parts, PolicyDecision decision) const {
  nlohmann::json verdicts = nlohmann::json::array();
  ManagedTasks added;
  std::vector<std::string> names;
  for (const FleetTask& task : tasks_) {
    const PolicyDecision::Newcomer& newcomer = decision.newcomers.at(task.name);
    const PolicyDecision::Outcome& outcome = newcomer.outcome;
    nlohmann::json& verdict = verdicts.emplace_back(refused_verdict(task, outcome.verdict.refusal));
    verdict["moved"] = newcomer.moved;
    verdict["evicted"] = newcomer.evicted;
    if (outcome.home) {
      verdict.update({{"admitted", true}, {"why", nullptr}, {"cut", newcomer.cut}});
      TaskAssignment& assigned = added.emplace_back(parts.wanted.make_task(task, spec_of(task), {}))->assigned;
      assigned.verdict = outcome.verdict;
      assigned.home = outcome.home;
      names.push_back(task.name);
    }
    log_decision("request: submitted to policy {}: {}", parts.wanted.setup().plan.policy,
                 verdict.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace));
  }
  parts.online.exchange(decision);
  if (const auto stored = parts.wanted.submit(std::move(added), [&] { return parts.state.save(); }); !stored) {
    parts.online.exchange(decision);
    parts.state.take_snapshot();
    return stored.error();
  }
  for (const std::string& name : names) parts.io.publisher().forget_task(name);
  if (!names.empty() || !decision.others.empty()) parts.planner.replan();
  return verdicts;
}

Result<nlohmann::json> Submission::admit_all(FleetParts& parts) const {
  // Another request may have taken a name while this one waited.
  for (const FleetTask& task : tasks_)
    if (parts.wanted.find(task.name) != nullptr)
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}' already exists", task.name)};
  if (std::optional<PolicyDecision> decision = ask_policy(parts)) return follow_policy(parts, std::move(*decision));
  GrowingPlan growing{.input = parts.planner.make_input(), .placement = {}};
  growing.placement = current_placement(growing.input.fleet, parts.costs.profiles(), growing.input.history);
  // This search does not try the tasks that are already stopped, so they keep their reasons.
  for (std::size_t i = 0; i < growing.input.tasks.size(); ++i)
    if (const ManagedTask& task = *parts.wanted.tasks()[growing.input.tasks[i]];
        !task.assigned.place && !task.run.life.cause.message.empty())
      growing.reasons[i] = task.run.life.cause.message;
  nlohmann::json verdicts = nlohmann::json::array();
  for (FleetTask task : tasks_) {
    avoid_unprofiled_nodes(growing.input.fleet, parts.costs.profiles(), task);
    nlohmann::json verdict = refused_verdict(task, verdicts.empty() ? nlohmann::json() : verdicts.back()["why"]);
    // The tasks of a group are alike, so a refusal holds for all later ones.
    if (verdict["why"].is_null())
      if (const Status valid = admit(parts, task, growing, verdict); !valid && tasks_.size() == 1) return valid.error();
    log_decision("request: submitted with moves={} evictions={}: {}", request_.moves ? std::to_string(*request_.moves) : "any",
                 request_.evictions, verdict.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace));
    verdicts.push_back(std::move(verdict));
  }
  if (growing.added.empty()) return verdicts;
  const auto positions = parts.wanted.submit(std::move(growing.added), [&] { return parts.state.save(); });
  if (!positions) {
    parts.state.take_snapshot();
    return positions.error();
  }
  for (const std::size_t position : *positions) {
    parts.io.publisher().forget_task(parts.wanted.tasks()[position]->name());
    growing.input.tasks.push_back(position);
  }
  parts.planner.apply(growing.input, *growing.plan, growing.reasons);
  return verdicts;
}

}  // namespace

std::unique_ptr<FleetRequest> make_submission(ControlRequest request) { return std::make_unique<Submission>(std::move(request)); }

}  // namespace tideline::fleet
