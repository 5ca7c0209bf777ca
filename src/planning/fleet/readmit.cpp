#include "planning/fleet/readmit.h"

#include <algorithm>

#include "planning/fleet/alone.h"
#include "planning/fleet/in_time.h"
#include "planning/fleet/let_in.h"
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
        now_(fleet, demands_),
        steps_(fleet, demands_, now_, options.cancel) {}

  Result<Readmission> run(const ReadmitLimits& limits) {
    TIDELINE_CHECK_OK(check_alone(fleet_, profiles_, fleet_.tasks[task_]));
    std::vector<std::optional<std::uint32_t>> cuts(before_.size());
    for (std::size_t j = 0; j < before_.size(); ++j)
      if (before_[j]) cuts[j] = demands_.with_routes(j, *before_[j]);
    now_.start(cuts);
    if (!now_.holds()) return refused("the running tasks no longer fit together");
    if (steps_.one_with_moves(task_, limits.moves)) return admitted();
    if (limits.may_tile && may_tile(fleet_, profiles_, fleet_.tasks[task_]))
      if (auto tiled = find_tiles(fleet_, profiles_, fleet_.tasks[task_], SiteUse(fleet_, before_)))
        return admitted_in(std::move(*tiled));
    if (put_others_off(limits.evictions)) return admitted();
    Readmission refusal = refused("");
    TIDELINE_TRY(refusal.plan, plan_as(fleet_, profiles_, before_, options_));
    if (refusal.plan) refusal.why = refusal.plan->tasks[task_].why;
    return refusal;
  }

 private:
  Readmission refused(std::string why) const {
    return {.admitted = false, .placement = before_, .plan = {}, .moved = {}, .evicted = {}, .why = std::move(why)};
  }

  // Those of a lower priority, the least important first; who turns out to fit after all comes back.
  bool put_others_off(std::uint32_t most) {
    std::vector<std::size_t> near = steps_.neighbours(task_);
    std::erase_if(near, [&](std::size_t j) { return fleet_.tasks[j].priority >= fleet_.tasks[task_].priority; });
    std::stable_sort(near.begin(), near.end(),
                     [&](std::size_t a, std::size_t b) { return fleet_.tasks[a].priority < fleet_.tasks[b].priority; });
    if (near.size() > most) near.resize(most);
    std::vector<std::pair<std::size_t, std::uint32_t>> off;
    for (const std::size_t j : near) {
      off.emplace_back(j, now_.cut(j));
      now_.remove(j);
      if (!steps_.one(task_)) continue;
      while (!off.empty()) {
        now_.add(off.back().first, off.back().second);
        off.pop_back();
      }
      return true;
    }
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
      if (now_.runs(j)) in.placement[j] = demands_.cuts(j)[now_.cut(j)].routes;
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
  InTime now_;
  LetIn steps_;
};

}  // namespace

Result<Readmission> readmit(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement, std::size_t task,
                            const ReadmitLimits& limits, const FleetPlanOptions& options) {
  return Readmitting(fleet, profiles, placement, task, options).run(limits);
}

}  // namespace tideline::fleet
