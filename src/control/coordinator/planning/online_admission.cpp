#include "control/coordinator/planning/online_admission.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/decision_log.h"
#include "control/coordinator/observed/site_facts.h"
#include "core/base/log.h"
#include "planning/fleet/arrival_history.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/fleet/outage.h"

namespace tideline::fleet {
namespace {

// What a policy does with one more task beside those that run. It is empty if that is the default search.
std::string policy_for_one_task(const std::string& policy) {
  if (is_online(policy)) return policy;
  if (policy == "li2018") return "first-fit";
  return policy == "balanced" ? "balanced-online" : "";
}

Result<schedule::Instance> parse_own_arrivals(const std::string& text) {
  if (text.empty()) return schedule::Instance();
  TIDELINE_TRY(schedule::Instance arrivals, schedule::parse_instance(text, "the stored arrivals"));
  if (arrivals.server_names.empty() || arrivals.task_names.empty())
    return Error{ErrorCode::kCorrupt, "the stored arrivals have no names"};
  return arrivals;
}

}  // namespace

void OnlineAdmission::open(std::string history) {
  if (const auto parsed = parse_own_arrivals(history))
    history_ = std::move(history);
  else
    log(LogLevel::kWarning, parsed.error().message + "; the policy starts without them");
}

bool OnlineAdmission::decides() const { return is_online(wanted_.setup().plan.policy); }

std::uint64_t OnlineAdmission::next_arrival() const {
  std::uint64_t last = 0;
  for (const auto& task : wanted_.tasks()) last = std::max(last, task->assigned.verdict.arrival);
  return last + 1;
}

bool OnlineAdmission::could_run_alone(const FleetTask& task) const {
  return !what_stops(wanted_.fleet(), wanted_.fleet(), costs_.profiles(), {}, task);
}

Result<PolicyDecision> OnlineAdmission::ask(const std::string& policy, std::span<const FleetTask> arriving) const {
  std::vector<const ManagedTask*> admitted;
  for (const auto& task : wanted_.tasks()) {
    const TaskAssignment& assigned = task->assigned;
    const bool is_arriving = std::ranges::count(arriving, task->name(), &FleetTask::name) > 0;
    if (!task->is_removed && !is_arriving && (assigned.home || assigned.place) && assigned.verdict.refusal.empty())
      admitted.push_back(task.get());
  }
  std::ranges::stable_sort(admitted, {}, [](const ManagedTask* task) { return task->assigned.verdict.arrival; });
  Fleet site = without(wanted_.fleet(), {});
  Placement before;
  for (const ManagedTask* const task : admitted) {
    const TaskAssignment& assigned = task->assigned;
    FleetTask& running = site.tasks.emplace_back(assigned.home ? task->task : as_planned(site, *task));
    if (assigned.home && !task->run.refusals.empty()) running.avoided.clear();
    if (!assigned.home) running.tiled = assigned.plan.tiled;
    before.push_back(running.tiled ? std::nullopt : std::optional(assigned.home.value_or(assigned.plan.routes)));
  }
  site.tasks.insert(site.tasks.end(), arriving.begin(), arriving.end());
  before.resize(site.tasks.size());
  TIDELINE_CHECK_OK(check_profiles(site, costs_.profiles()));
  TIDELINE_TRY(const schedule::Instance earlier, parse_own_arrivals(history_));
  FleetPlanOptions options = wanted_.setup().plan;
  options.policy = policy;
  TIDELINE_TRY(const Arrivals decided, decide_arrivals(site, costs_.profiles(), before, earlier, options));

  const auto outcome_of = [&](std::size_t j, std::uint64_t arrival) {
    const std::optional<TaskPlacement>& home = decided.placement[j];
    return PolicyDecision::Outcome{.verdict = {.arrival = arrival, .refusal = home ? "" : decided.reasons.at(j)}, .home = home};
  };
  PolicyDecision decision{.history = decided.own_arrivals.tasks.empty() ? history_ : write_instance(decided.own_arrivals)};
  for (std::size_t j = 0; j < admitted.size(); ++j)
    if (decided.placement[j] != before[j])
      decision.others[admitted[j]->name()] = outcome_of(j, admitted[j]->assigned.verdict.arrival);
  std::uint64_t number = next_arrival();
  for (const Arrival& arrival : decided.arrivals) {
    const FleetTask& task = site.tasks[arrival.task];
    PolicyDecision::Newcomer& newcomer = decision.newcomers[task.name];
    newcomer.outcome = outcome_of(arrival.task, number++);
    if (const auto& home = newcomer.outcome.home)
      newcomer.cut = cut_name(*costs_.profiles().of_task(task)[home->front().server], home->front().blocks);
    for (const std::size_t j : arrival.moved) newcomer.moved.push_back(site.tasks[j].name);
    for (const std::size_t j : arrival.evicted) newcomer.evicted.push_back(site.tasks[j].name);
  }
  return decision;
}

std::optional<PolicyDecision> OnlineAdmission::decide(std::span<const FleetTask> submitted) const {
  const std::string policy = policy_for_one_task(wanted_.setup().plan.policy);
  if (policy.empty()) return std::nullopt;
  auto decision = ask(policy, submitted);
  if (!decision) {
    log_decision("policy {}: it cannot decide: {}", policy, decision.error().message);
    return std::nullopt;
  }
  const auto is_refused = [](const auto& entry) { return !entry.second.outcome.home; };
  if (decision->newcomers.size() < submitted.size()) return std::nullopt;
  // An offline policy refuses only what no cut fits, so tiles or another path may still help.
  if (!decides() && std::ranges::any_of(decision->newcomers, is_refused)) return std::nullopt;
  return std::move(*decision);
}

void OnlineAdmission::exchange(PolicyDecision& decision) {
  std::swap(history_, decision.history);
  for (auto& [name, outcome] : decision.others) {
    TaskAssignment& assigned = wanted_.find(name)->assigned;
    std::swap(assigned.verdict, outcome.verdict);
    std::swap(assigned.home, outcome.home);
  }
}

void OnlineAdmission::decide_waiting_tasks() {
  if (!decides()) return;
  std::vector<FleetTask> waiting;
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed || task->assigned.verdict.arrival != 0) continue;
    // A verdict is final, so it must not depend on the nodes that are unavailable for now.
    FleetTask asked = task->task;
    asked.avoided.clear();
    if (could_run_alone(asked)) waiting.push_back(std::move(asked));
  }
  if (waiting.empty()) return;
  const std::string& policy = wanted_.setup().plan.policy;
  auto decision = ask(policy, waiting);
  if (!decision) {
    log(LogLevel::kWarning,
        fmt::format("policy '{}' cannot decide yet, so new tasks run where they fit: {}", policy, decision.error().message));
    return;
  }
  for (const auto& [name, newcomer] : decision->newcomers) {
    const PolicyDecision::Outcome& outcome = newcomer.outcome;
    log_decision("policy {}: task '{}': {}", policy, name, outcome.home ? "cut at " + newcomer.cut : outcome.verdict.refusal);
    decision->others[name] = outcome;
  }
  exchange(*decision);
  // The default search places the tasks that the policy cannot express.
  for (const FleetTask& task : waiting)
    if (PolicyVerdict& verdict = wanted_.find(task.name)->assigned.verdict; verdict.arrival == 0)
      verdict.arrival = next_arrival();
}

}  // namespace tideline::fleet
