#include "planning/fleet/readmit.h"

#include <algorithm>

#include "planning/fleet/admission_search.h"
#include "planning/fleet/alone.h"
#include "planning/fleet/refusal.h"
#include "planning/fleet/schedulability.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

class Readmitting {
 public:
  Readmitting(const Fleet& fleet, const FleetProfiles& profiles, const Placement& before, std::size_t task,
              const FleetPlanOptions& options)
      : fleet_(fleet),
        profiles_(profiles),
        before_(before),
        task_(task),
        options_(options),
        demands_(fleet, profiles),
        test_(fleet, demands_),
        search_(fleet, demands_, test_, options.cancel) {}

  Result<Readmission> run(const ReadmitLimits& limits) {
    TIDELINE_CHECK_OK(check_alone(fleet_, profiles_, fleet_.tasks[task_]));
    for (std::size_t j = 0; j < before_.size(); ++j)
      if (const auto cut = before_[j] ? demands_.with_routes(j, *before_[j]) : std::nullopt) test_.add(j, *cut);
    if (!test_.holds()) return refused("the running tasks no longer fit together");
    const bool deepens = limits.may_deepen && searches_freely(options_.policy);
    if ((deepens && search_.admit_arrival(task_)) || search_.admit_with_moves(task_, limits.moves)) {
      // While other tasks wait, room counts for more than latency.
      if (std::ranges::count_if(before_, [](const auto& routes) { return routes.has_value(); }) + 1 >= std::ssize(fleet_.tasks))
        search_.lower_latency(task_);
      return admitted();
    }
    if (limits.may_tile && may_tile(fleet_, profiles_, fleet_.tasks[task_]))
      if (auto tiled = find_tiles(fleet_, profiles_, fleet_.tasks[task_], SiteUse(fleet_, before_)))
        return admitted_in(std::move(*tiled));
    if (admit_with_evictions(limits.evictions)) return admitted();
    Readmission refusal = refused("");
    TIDELINE_TRY(refusal.plan, plan_as(fleet_, profiles_, before_, options_));
    if (refusal.plan && options_.explains_refusals) refusal.why = refusal.plan->tasks[task_].why;
    if (refusal.why.empty()) refusal.why = Refusals(fleet_, profiles_, demands_, test_).of(task_).why;
    return refusal;
  }

 private:
  Readmission refused(std::string why) const {
    return {.admitted = false, .placement = before_, .plan = {}, .moved = {}, .evicted = {}, .why = std::move(why)};
  }

  // Those of a lower priority, the least important first; who turns out to fit after all comes back.
  bool admit_with_evictions(std::uint32_t most) {
    std::vector<std::size_t> near = search_.neighbours(task_);
    std::erase_if(near, [&](std::size_t j) { return fleet_.tasks[j].priority >= fleet_.tasks[task_].priority; });
    std::stable_sort(near.begin(), near.end(),
                     [&](std::size_t a, std::size_t b) { return fleet_.tasks[a].priority < fleet_.tasks[b].priority; });
    if (near.size() > most) near.resize(most);
    std::vector<std::pair<std::size_t, std::uint32_t>> off;
    for (const std::size_t j : near) {
      off.emplace_back(j, test_.cut(j));
      test_.remove(j);
      if (!search_.admit(task_)) continue;
      while (!off.empty()) {
        test_.try_add(off.back().first, off.back().second);
        off.pop_back();
      }
      return true;
    }
    for (const auto& [j, cut] : off) test_.add(j, cut);
    return false;
  }

  Result<Readmission> admitted_in(TiledPlacement tiled) const {
    Fleet fleet = fleet_;
    fleet.tasks[task_].tiled = std::move(tiled);
    Readmission in{.admitted = true, .placement = before_, .plan = {}, .moved = {}, .evicted = {}, .why = ""};
    TIDELINE_TRY(in.plan, plan_as(fleet, profiles_, before_, options_));
    return in;
  }

  Result<Readmission> admitted() {
    Readmission in{.admitted = true, .placement = Placement(before_.size()), .plan = {}, .moved = {}, .evicted = {}, .why = ""};
    for (std::size_t j = 0; j < before_.size(); ++j) {
      if (test_.runs(j)) in.placement[j] = demands_.cuts(j)[test_.cut(j)].routes;
      if (j != task_ && in.placement[j] != before_[j]) (in.placement[j] ? in.moved : in.evicted).push_back(j);
    }
    TIDELINE_TRY(in.plan, plan_as(fleet_, profiles_, in.placement, options_));
    return in;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const Placement& before_;
  const std::size_t task_;
  const FleetPlanOptions& options_;
  Demands demands_;
  Schedulability test_;
  AdmissionSearch search_;
};

}  // namespace

Result<Readmission> readmit(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement, std::size_t task,
                            const ReadmitLimits& limits, const FleetPlanOptions& options) {
  TIDELINE_TRY(Readmission in, Readmitting(fleet, profiles, placement, task, options).run(limits));
  const FleetTask* const first =
      in.admitted && has_tiled_tasks(fleet) ? SiteUse(fleet).tiled_first_of(fleet.tasks[task]) : nullptr;
  if (first == nullptr || !first->tiled) return in;
  Fleet trial = fleet;
  FleetTask& host = trial.tasks[static_cast<std::size_t>(first - fleet.tasks.data())];
  host.tiled->resources.clear();
  if (find_tiles(trial, profiles, host, SiteUse(trial, in.placement), first->tiled->tiling.nodes)) return in;
  // Its crops would make the tiles late, so it must stay off their source like any other task.
  host = *first;
  host.then.reset();
  return Readmitting(trial, profiles, placement, task, options).run(limits);
}

}  // namespace tideline::fleet
