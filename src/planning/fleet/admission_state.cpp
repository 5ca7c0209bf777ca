#include "planning/fleet/admission_state.h"

#include <algorithm>
#include <set>
#include <utility>

#include "planning/fleet/admission_search.h"
#include "planning/fleet/alone.h"
#include "planning/fleet/refusal.h"
#include "planning/fleet/schedulability.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {

struct AdmissionState::Parts {
  // What the demands have seen of a task.
  struct Seen {
    std::size_t model = 0;
    double rate_hz = 0;
    std::optional<TiledPlacement> tiled;
  };

  Parts(const Fleet& fleet, const FleetProfiles& profiles) : demands(fleet, profiles), test(fleet, demands) {
    for (const FleetTask& task : fleet.tasks) seen.push_back({task.model, task.rate_hz, task.tiled});
  }
  bool runs_at(std::size_t task, const std::optional<TaskPlacement>& routes) const {
    return test.runs(task) ? routes == demands.cuts(task)[test.cut(task)].routes : !routes;
  }

  Demands demands;
  Schedulability test;
  std::vector<Seen> seen;
  std::unique_ptr<AdmissionSearch> search;
  bool has_new_kinds = false;              // since `search` has sorted the tasks into classes
  std::set<std::uint32_t> feasible_kinds;  // that have passed check_alone()
};

AdmissionState::AdmissionState(const Fleet& fleet, const FleetProfiles& profiles, FleetPlanOptions options)
    : fleet_(fleet), profiles_(profiles), options_(std::move(options)) {}

AdmissionState::~AdmissionState() = default;

bool AdmissionState::follow(const Placement& placement) {
  if (!parts_ || !std::ranges::equal(parts_->seen, fleet_.tasks, {}, &Parts::Seen::tiled, &FleetTask::tiled))
    parts_ = std::make_unique<Parts>(fleet_, profiles_);
  Parts& parts = *parts_;
  bool is_valid = true;
  for (std::size_t j = 0; j < placement.size(); ++j) {
    const FleetTask& task = fleet_.tasks[j];
    const std::optional<TaskPlacement>& routes = placement[j];
    const bool is_same_kind = parts.seen[j].model == task.model && parts.seen[j].rate_hz == task.rate_hz;
    if (is_same_kind && parts.runs_at(j, routes)) continue;
    if (parts.test.runs(j)) parts.test.remove(j);
    if (!is_same_kind) {
      parts.demands.update(j);
      parts.seen[j] = {task.model, task.rate_hz, task.tiled};
      parts.has_new_kinds = true;
    }
    if (!routes) continue;
    if (const std::optional<std::uint32_t> cut = parts.demands.with_routes(j, *routes))
      parts.test.add(j, *cut);
    else
      is_valid = false;
  }
  return is_valid;
}

bool AdmissionState::fits(const Placement& placement) { return follow(placement) && parts_->test.holds(); }

Result<AdmissionState::Outcome> AdmissionState::admit(Placement& placement, std::size_t task, const ReadmitLimits& limits) {
  const FleetTask* const first = has_tiled_tasks(fleet_) ? SiteUse(fleet_).tiled_first_of(fleet_.tasks[task]) : nullptr;
  if (first == nullptr || !first->tiled) return search(placement, task, limits);
  const std::vector<std::string> workers = first->tiled->tiling.nodes;
  const Placement before = placement;
  TIDELINE_TRY(Outcome outcome, search(placement, task, limits));
  if (!outcome.is_admitted) return outcome;
  Fleet trial = fleet_;
  FleetTask& host = trial.tasks[static_cast<std::size_t>(first - fleet_.tasks.data())];
  if (host.tiled) host.tiled->resources.clear();
  if (find_tiles(trial, profiles_, host, SiteUse(trial, placement), workers)) return outcome;
  // Its crops would make the tiles late, so it must stay off their source like any other task.
  host = *first;
  host.then.reset();
  placement = before;
  AdmissionState apart(trial, profiles_, options_);
  TIDELINE_TRY(outcome, apart.search(placement, task, limits));
  if (!outcome.is_admitted) {
    TIDELINE_TRY(Readmission refusal, apart.report(placement, task, {}));
    outcome.why = std::move(refusal.why);
  }
  return outcome;
}

Result<AdmissionState::Outcome> AdmissionState::search(Placement& placement, std::size_t task, const ReadmitLimits& limits) {
  (void)follow(placement);
  Parts& parts = *parts_;
  if (!parts.feasible_kinds.contains(parts.demands.kind(task))) {
    TIDELINE_CHECK_OK(check_alone(fleet_, profiles_, fleet_.tasks[task]));
    parts.feasible_kinds.insert(parts.demands.kind(task));
  }
  if (!parts.test.holds()) return Outcome{.why = "the running tasks no longer fit together"};
  const bool deepens = limits.may_deepen && searches_freely(options_.policy);
  // The other steps use the classes only to break ties.
  if (!parts.search || (deepens && parts.has_new_kinds)) {
    parts.search = std::make_unique<AdmissionSearch>(fleet_, parts.demands, parts.test, options_.cancel);
    parts.has_new_kinds = false;
  }
  if ((deepens && parts.search->admit_arrival(task)) || parts.search->admit_with_moves(task, limits.moves)) {
    // While other tasks wait, room counts for more than latency.
    if (std::ranges::count_if(placement, [](const auto& routes) { return !routes; }) == 1) parts.search->lower_latency(task);
    return take_placement(placement, task);
  }
  if (limits.may_tile && may_tile(fleet_, profiles_, fleet_.tasks[task]))
    if (auto tiled = find_tiles(fleet_, profiles_, fleet_.tasks[task], SiteUse(fleet_, placement)))
      return Outcome{.is_admitted = true, .tiled = std::move(*tiled)};
  return admit_with_evictions(task, limits.evictions) ? take_placement(placement, task) : Outcome();
}

// Of tasks with a lower priority, the least important first. Those that still fit afterwards return.
bool AdmissionState::admit_with_evictions(std::size_t task, std::uint32_t most) {
  Schedulability& test = parts_->test;
  std::vector<std::size_t> near = parts_->search->neighbours(task);
  std::erase_if(near, [&](std::size_t j) { return fleet_.tasks[j].priority >= fleet_.tasks[task].priority; });
  std::ranges::stable_sort(near, {}, [&](std::size_t j) { return fleet_.tasks[j].priority; });
  if (near.size() > most) near.resize(most);
  std::vector<std::pair<std::size_t, std::uint32_t>> evicted;
  for (const std::size_t j : near) {
    evicted.emplace_back(j, test.cut(j));
    test.remove(j);
    if (!parts_->search->admit(task)) continue;
    for (; !evicted.empty(); evicted.pop_back()) test.try_add(evicted.back().first, evicted.back().second);
    return true;
  }
  for (const auto& [j, cut] : evicted) test.add(j, cut);
  return false;
}

AdmissionState::Outcome AdmissionState::take_placement(Placement& placement, std::size_t task) const {
  Outcome outcome{.is_admitted = true};
  for (std::size_t j = 0; j < placement.size(); ++j) {
    if (parts_->runs_at(j, placement[j])) continue;
    placement[j].reset();
    if (parts_->test.runs(j)) placement[j] = parts_->demands.cuts(j)[parts_->test.cut(j)].routes;
    if (j != task) (placement[j] ? outcome.moved : outcome.evicted).push_back(j);
  }
  return outcome;
}

Result<Readmission> AdmissionState::report(Placement placement, std::size_t task, Outcome outcome) {
  Readmission in{.admitted = outcome.is_admitted,
                 .placement = std::move(placement),
                 .plan = {},
                 .moved = std::move(outcome.moved),
                 .evicted = std::move(outcome.evicted),
                 .why = std::move(outcome.why)};
  std::optional<Fleet> with_tiles;
  if (outcome.tiled) with_tiles.emplace(fleet_).tasks[task].tiled = std::move(outcome.tiled);
  TIDELINE_TRY(in.plan, plan_as(with_tiles ? *with_tiles : fleet_, profiles_, in.placement, options_));
  if (in.admitted) return in;
  if (in.why.empty() && in.plan && options_.explains_refusals) in.why = in.plan->tasks[task].why;
  if (in.why.empty()) {
    (void)follow(in.placement);
    in.why = Refusals(fleet_, profiles_, parts_->demands, parts_->test).of(task).why;
  }
  return in;
}

}  // namespace tideline::fleet
