#include "planning/fleet/plan_fleet.h"

#include <algorithm>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/fleet/admission_search.h"
#include "planning/fleet/advice_trials.h"
#include "planning/fleet/alone.h"
#include "planning/fleet/arrival_history.h"
#include "planning/fleet/fewer_bytes.h"
#include "planning/fleet/mean_site.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/fleet/plan_report.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/refusal.h"
#include "planning/fleet/schedulability.h"
#include "planning/fleet/site_policies.h"
#include "planning/fleet/tile_admission.h"
#include "planning/fleet/variant_admission.h"

namespace tideline::fleet {
namespace {

// The tasks that an online policy has refused or evicted, with the reason, which is empty for a lack of capacity.
using TurnedAway = std::map<std::size_t, std::string>;

// Plans of the queueing model.
class Planning {
 public:
  Planning(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options)
      : fleet_(fleet), profiles_(profiles), options_(options), demands_(fleet, profiles), test_(fleet, demands_) {}

  Result<FleetPlan> plan() {
    AdmissionSearch search(fleet_, demands_, test_, options_.cancel);
    std::optional<AdviceTrials> trials;
    std::optional<std::uint32_t> unsplit;
    if (searches_freely(options_.policy)) {
      search.admit_all();
      unsplit = compare_with_whole_models();
      search.polish_cuts();
      trials.emplace(fleet_, profiles_, test_, options_.cancel);
    } else if (is_online(options_.policy)) {
      TIDELINE_CHECK_OK(admit_as_arrivals(search));
    } else {
      // The tasks that the policy takes, with its cuts or others, as far as they are in time.
      TIDELINE_TRY(const std::vector<PolicyChoice> choices, policy_choices(fleet_, profiles_, demands_, options_));
      for (const PolicyChoice& choice : choices)
        if (!test_.try_add(choice.task, choice.cut)) search.admit(choice.task);
    }
    if (options_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    TIDELINE_TRY(FleetPlan plan, report(trials ? &*trials : nullptr));
    TIDELINE_CHECK_OK(add_bound(fleet_, profiles_, demands_, options_, plan));
    plan.admitted_without_splitting = unsplit;
    return plan;
  }

  Result<std::optional<FleetPlan>> plan_as(const Placement& placement) {
    for (std::size_t j = 0; j < placement.size(); ++j) {
      if (!placement[j]) continue;
      const std::optional<std::uint32_t> cut = demands_.with_routes(j, *placement[j]);
      if (!cut) return std::optional<FleetPlan>();
      test_.add(j, *cut);
    }
    if (!test_.holds()) return std::optional<FleetPlan>();
    TIDELINE_TRY(FleetPlan plan, report(nullptr));
    return std::optional(std::move(plan));
  }

  const TurnedAway& turned_away() const { return turned_away_; }

 private:
  // Returns how many tasks fit without splitting. The search is a heuristic, so that can be more; it is then the plan, unless it
  // lacks a task above the lowest priority.
  std::optional<std::uint32_t> compare_with_whole_models() {
    std::vector<std::size_t> tasks(fleet_.tasks.size());
    std::iota(tasks.begin(), tasks.end(), std::size_t{0});
    const auto count_in = [&](const Schedulability& test) {
      return static_cast<std::uint32_t>(std::ranges::count_if(tasks, [&](std::size_t j) { return test.runs(j); }));
    };
    if (std::ranges::any_of(fleet_.tasks, [](const FleetTask& task) { return task.max_loss.has_value(); })) return std::nullopt;
    if (!options_.explains_refusals && count_in(test_) == tasks.size()) return std::nullopt;
    Fleet whole = fleet_;
    for (FleetTask& task : whole.tasks) task.allowed_cuts = {0, kAllBlocks};
    const Demands demands(whole, profiles_);
    Schedulability test(whole, demands);
    AdmissionSearch(whole, demands, test, options_.cancel).admit_all();
    if (count_in(test) <= count_in(test_)) return count_in(test);
    const std::int64_t lowest = std::ranges::min_element(fleet_.tasks, {}, &FleetTask::priority)->priority;
    Schedulability::Cuts cuts(tasks.size());
    for (const std::size_t j : tasks) {
      if (test.runs(j)) cuts[j] = demands_.with_routes(j, demands.cuts(j)[test.cut(j)].routes);
      if (!cuts[j] && (test.runs(j) || (test_.runs(j) && fleet_.tasks[j].priority > lowest))) return count_in(test);
    }
    test_.assign(tasks, cuts);
    return count_in(test);
  }

  Status admit_as_arrivals(AdmissionSearch& search) {
    const Placement none(fleet_.tasks.size());
    FleetPlanOptions unexplained = options_;
    unexplained.explains_refusals = false;
    TIDELINE_TRY(const Arrivals decided, decide_arrivals(fleet_, profiles_, none, {}, unexplained));
    for (const Arrival& arrival : decided.arrivals) {
      const std::size_t j = arrival.task;
      if (!decided.placement[j])
        turned_away_[j] = decided.reasons.at(j);
      else if (const auto cut = demands_.with_routes(j, *decided.placement[j]))
        test_.add(j, *cut);
    }
    for (const std::size_t j : decided.undecided) search.admit(j);
    return {};
  }

  Result<FleetPlan> report(AdviceTrials* trials) {
    Refusals refusals(fleet_, profiles_, demands_, test_, trials);
    std::vector<TaskVerdict> verdicts(fleet_.tasks.size());
    for (std::size_t j = 0; j < verdicts.size(); ++j) {
      if (test_.runs(j)) {
        verdicts[j].cut = test_.cut(j);
        verdicts[j].bound = test_.latency_bound(j);
      } else if (options_.explains_refusals) {
        const Refusal& refusal = refusals.of(j);
        verdicts[j] = {.why = refusal.why, .needs = refusal.needs, .max_rate_hz = refusal.max_rate_hz};
      }
    }
    TIDELINE_TRY(FleetPlan plan, plan_report(fleet_, profiles_, options_, demands_, verdicts));
    std::vector<bool> has_cut(fleet_.tasks.size());
    for (std::size_t j = 0; j < has_cut.size(); ++j) has_cut[j] = !demands_.cuts(j).empty();
    report_tiles(fleet_, profiles_, has_cut, plan);
    for (const auto& [name, budget_w] : fleet_.power_budget_w) {
      const std::size_t node = node_index(fleet_.cluster, name);
      plan.power.push_back(
          {.node = name, .budget_w = budget_w, .planned_w = fleet_.cluster.nodes[node].power->idle_w + test_.watts_used(node)});
    }
    return plan;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetPlanOptions& options_;
  Demands demands_;
  Schedulability test_;
  TurnedAway turned_away_;
};

// By falling priority. Returns whether the placement has changed.
bool admit_refused_tasks(Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                         const TurnedAway& turned_away, Placement& placement) {
  // As a coordinator's defaults. Evictions let a variant take the place that a less important task got in the meantime.
  constexpr ReadmitLimits kLimits{.moves = 4, .evictions = limits::kFleetMovesMax, .may_tile = false};
  if (std::ranges::none_of(fleet.tasks, [](const FleetTask& task) { return task.min_accuracy.has_value(); })) return false;
  AdmissionState state(fleet, profiles, options);
  std::vector<std::size_t> order(placement.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::ranges::stable_sort(order, std::greater<>(), [&](std::size_t j) { return fleet.tasks[j].priority; });
  std::set<std::tuple<TaskKind, std::int64_t, std::optional<double>>> refused;
  bool has_changed = false;
  for (const std::size_t j : order) {
    const FleetTask& task = fleet.tasks[j];
    auto key = std::tuple(kind_of(task), task.priority, task.min_accuracy);
    if (turned_away.contains(j)) continue;
    if (placement[j] || !task.may_cut() || refused.contains(key) || options.cancel.cancelled()) continue;
    if (const auto in = admit_with_variants(fleet, profiles, state, placement, j, kLimits); in && in->is_admitted) {
      has_changed = true;
    } else {
      refused.insert(std::move(key));
    }
  }
  upgrade_variants(fleet, profiles, state, placement);
  return has_changed;
}

// The plan of the cuts, variants or tiles for the tasks that it refuses, and then fewer bytes.
Result<FleetPlan> with_variants_and_tiles(Fleet fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                                          const TurnedAway& turned_away, FleetPlan cuts) {
  for (const auto& [j, why] : turned_away) fleet.tasks[j].allows_tiles = false;
  Placement placement = placement_of(cuts);
  const bool has_variants = admit_refused_tasks(fleet, profiles, options, turned_away, placement);
  if (options.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  tile_others(fleet, profiles, placement);
  const bool has_same_tasks = !has_variants && !has_tiled_tasks(fleet);
  if (!move_to_fewer_bytes(fleet, profiles, options.policy, placement) && has_same_tasks) return cuts;
  // What refused tasks need has changed, and the upper bound is one of the full models' cuts alone.
  TIDELINE_TRY(std::optional<FleetPlan> plan, plan_as(fleet, profiles, placement, options));
  if (!plan) return cuts;
  // The two plans need not list the same resources.
  for (FleetResource& resource : plan->resources)
    for (const FleetResource& priced : cuts.resources)
      if (priced.is_link == resource.is_link && priced.index == resource.index) resource.price = priced.price;
  if (!has_same_tasks) return std::move(*plan);
  // Saving bytes has refused nobody, so the bound and the advice of the search still hold.
  plan->upper_bound = cuts.upper_bound;
  plan->admitted_without_splitting = cuts.admitted_without_splitting;
  for (std::size_t j = 0; j < cuts.tasks.size(); ++j)
    if (!cuts.tasks[j].admitted) plan->tasks[j] = std::move(cuts.tasks[j]);
  return std::move(*plan);
}

// For the models and policies that know cuts only.
Result<SiteInstance> site_without_tiles(Fleet fleet, const FleetProfiles& profiles) {
  for (FleetTask& task : fleet.tasks) {
    if (!task.may_cut())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': {} `model: queueing` and a policy other than all-edge and all-cloud", task.name,
                               task.parties ? "`private` requires" : "tiles require")};
    if (task.min_accuracy)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': `{}` requires `model: queueing` and a policy other than all-edge "
                               "and all-cloud",
                               task.name, task.max_loss ? "max_loss" : "min_accuracy")};
    task.allows_tiles = false;
  }
  return site_instance(fleet, profiles);
}

}  // namespace

std::string FleetTaskPlan::first_variant() const {
  const auto named = std::ranges::find_if(routes, [](const TaskRoute& route) { return !route.variant.empty(); });
  return named == routes.end() ? variant : named->variant;
}

std::uint32_t FleetPlan::admitted() const {
  return static_cast<std::uint32_t>(std::count_if(tasks.begin(), tasks.end(), [](const FleetTaskPlan& t) { return t.admitted; }));
}

Placement placement_of(const FleetPlan& plan) {
  Placement placement;
  for (const FleetTaskPlan& task : plan.tasks)
    placement.push_back(task.admitted && !task.tiled ? std::optional(task.routes) : std::nullopt);
  return placement;
}

Result<std::optional<FleetPlan>> plan_as(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement,
                                         const FleetPlanOptions& options) {
  return Planning(fleet, profiles, options).plan_as(placement);
}

Result<FleetPlan> plan_fleet(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options) {
  if (const Status known = check_policy(options.policy); !known) return known.error();
  if (options.model != FleetModelKind::kPaper && options.policy.starts_with("fixed"))
    return Error{ErrorCode::kInvalidArgument, fmt::format("policy '{}' requires `model: paper` (--model paper)", options.policy)};
  if (const std::string conflict = budget_conflict(fleet, options.policy, options.model); !conflict.empty())
    return Error{ErrorCode::kInvalidArgument, conflict};
  const SitePolicies policies(fleet, options);
  if (options.model == FleetModelKind::kQueueing && !policies.is_everywhere()) {
    TIDELINE_CHECK_OK(check_alone(fleet, profiles));
    Planning planning(fleet, profiles, options);
    TIDELINE_TRY(FleetPlan cuts, planning.plan());
    TIDELINE_TRY(FleetPlan plan, with_variants_and_tiles(fleet, profiles, options, planning.turned_away(), std::move(cuts)));
    for (const auto& [j, why] : planning.turned_away())
      if (!why.empty()) plan.tasks[j].why = why;
    return plan;
  }
  if (uses_history(options.policy) && !fleet.history.empty())
    return Error{ErrorCode::kInvalidArgument, "`history` requires `model: queueing`"};
  TIDELINE_TRY(const SiteInstance site, site_without_tiles(fleet, profiles));
  TIDELINE_TRY(const SiteSchedule schedule, policies.decide(site, Demands(fleet, profiles)));
  return plan_report(fleet, profiles, options, site, schedule);
}

}  // namespace tideline::fleet
