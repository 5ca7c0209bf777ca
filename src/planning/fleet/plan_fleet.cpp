#include "planning/fleet/plan_fleet.h"

#include <algorithm>
#include <memory>

#include <fmt/format.h>

#include "planning/fleet/in_time.h"
#include "planning/fleet/lacking.h"
#include "planning/fleet/let_in.h"
#include "planning/fleet/mean_site.h"
#include "planning/fleet/plan_report.h"
#include "planning/fleet/site_policies.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

// Plans of the queueing model.
class Planning {
 public:
  Planning(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options)
      : fleet_(fleet),
        profiles_(profiles),
        options_(options),
        demands_(fleet, profiles),
        now_(fleet, demands_),
        steps_(fleet, demands_, now_, options.cancel) {}

  Result<FleetPlan> plan(const SiteInstance& site) {
    const MeanSite mean = mean_site(fleet_, demands_, site);
    if (options_.policy == "price" || options_.policy == "exhaustive") {
      steps_.all();
    } else {
      TIDELINE_CHECK_OK(follow_policy(mean));
    }
    if (options_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "[fleet] interrupted"};
    now_.settle();
    const MeanBound bound = bound_of(fleet_, demands_, mean, options_);
    return report(site, bound.prices, bound.tasks_most);
  }

  Result<std::optional<FleetPlan>> plan_as(const SiteInstance& site, const Placement& placement) {
    std::vector<std::optional<std::uint32_t>> cuts(placement.size());
    for (std::size_t j = 0; j < placement.size(); ++j)
      if (placement[j] && !(cuts[j] = demands_.with_blocks(j, *placement[j]))) return std::optional<FleetPlan>();
    now_.start(cuts);
    if (!now_.holds()) return std::optional<FleetPlan>();
    const std::vector<double> none(site.instance.servers.size());
    TIDELINE_TRY(FleetPlan plan, report(site, {none, none}, 0));
    plan.upper_bound.reset();
    return std::optional(std::move(plan));
  }

 private:
  // The tasks that the policy takes, with its cuts or others, as far as they are in time.
  Status follow_policy(const MeanSite& mean) {
    if (mean.tasks.empty()) return {};
    std::vector<std::int64_t> priorities;
    for (const std::size_t j : mean.tasks) priorities.push_back(fleet_.tasks[j].priority);
    TIDELINE_TRY(const std::vector<std::uint32_t> layers, run_by_priority(mean.instance, priorities, options_));
    std::vector<std::size_t> order(mean.tasks.size());
    for (std::size_t n = 0; n < order.size(); ++n) order[n] = n;
    std::stable_sort(order.begin(), order.end(), [&](std::size_t a, std::size_t b) { return priorities[a] > priorities[b]; });
    for (const std::size_t n : order)
      if (layers[n] > 0 && !now_.add(mean.tasks[n], mean.cuts[mean.instance.tasks[n].model][layers[n] - 1]))
        steps_.one(mean.tasks[n]);
    return {};
  }

  Result<FleetPlan> report(const SiteInstance& site, const schedule::Multipliers& prices, double tasks_most) {
    SiteSchedule schedule{.grants = std::vector<schedule::Grant>(fleet_.tasks.size()),
                          .choices = {},
                          .choices_of = std::vector<std::uint32_t>(fleet_.tasks.size(), SiteSchedule::kNoChoice),
                          .multipliers = prices,
                          .upper_bound = tasks_most};
    for (std::size_t j = 0; j < fleet_.tasks.size(); ++j) {
      if (!now_.runs(j)) continue;
      const std::uint32_t blocks = demands_.cuts(j)[now_.cut(j)].blocks;
      schedule.grants[j] = {.admitted = true, .layers = blocks == 0 ? 0 : blocks + 1 - site.first_blocks[j]};
    }
    Lacking lacking(fleet_, profiles_, demands_, now_, steps_);
    const InTimeReport in_time{demands_, now_, lacking};
    TIDELINE_TRY(FleetPlan plan, plan_report(fleet_, profiles_, options_, site, schedule, &in_time));
    std::vector<bool> has_cut(fleet_.tasks.size());
    for (std::size_t j = 0; j < has_cut.size(); ++j) has_cut[j] = !demands_.cuts(j).empty();
    report_tiles(fleet_, profiles_, has_cut, plan);
    return plan;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetPlanOptions& options_;
  Demands demands_;
  InTime now_;
  LetIn steps_;
};

// The plan of the cuts, and tiles for the tasks that it refuses.
Result<FleetPlan> with_tiles(Fleet fleet, const FleetProfiles& profiles, const FleetPlanOptions& options, FleetPlan cuts) {
  const Placement placement = placement_of(cuts);
  tile_others(fleet, profiles, placement);
  if (!has_tiled_tasks(fleet)) return cuts;
  // What refused tasks need has changed, and the upper bound is one of cuts alone.
  TIDELINE_TRY(std::optional<FleetPlan> plan, plan_as(fleet, profiles, placement, options));
  if (!plan) return cuts;
  // Those of the tiles come behind the same resources.
  for (std::size_t r = 0; r < cuts.resources.size(); ++r) plan->resources[r].price = cuts.resources[r].price;
  return std::move(*plan);
}

// For the models and policies that know cuts only.
Result<SiteInstance> site_without_tiles(Fleet fleet, const FleetProfiles& profiles) {
  for (FleetTask& task : fleet.tasks) {
    if (task.forced_tiling)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("[fleet] task '{}': tiles require `model: queueing` and a policy other than all-edge and all-cloud",
                      task.name)};
    task.allows_tiles = false;
  }
  return site_instance(fleet, profiles);
}

}  // namespace

std::uint32_t FleetPlan::admitted() const {
  return static_cast<std::uint32_t>(std::count_if(tasks.begin(), tasks.end(), [](const FleetTaskPlan& t) { return t.admitted; }));
}

Placement placement_of(const FleetPlan& plan) {
  Placement placement;
  for (const FleetTaskPlan& task : plan.tasks)
    placement.push_back(task.admitted && !task.tiled ? std::optional(task.blocks) : std::nullopt);
  return placement;
}

Result<std::optional<FleetPlan>> plan_as(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement,
                                         const FleetPlanOptions& options) {
  TIDELINE_TRY(const SiteInstance site, unchecked_site_instance(fleet, profiles));
  return Planning(fleet, profiles, options).plan_as(site, placement);
}

Result<FleetPlan> plan_fleet(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options) {
  if (const Status known = check_policy(options.policy); !known)
    return Error{known.error().code, "[fleet] " + known.error().message};
  if (options.model != FleetModelKind::kPaper && options.policy.starts_with("fixed"))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[fleet] policy '{}' requires `model: paper` (--model paper)", options.policy)};
  const SitePolicies policies(fleet, options);
  if (options.model == FleetModelKind::kQueueing && !policies.is_everywhere()) {
    TIDELINE_TRY(const SiteInstance site, site_instance(fleet, profiles));
    TIDELINE_TRY(FleetPlan cuts, Planning(fleet, profiles, options).plan(site));
    return with_tiles(fleet, profiles, options, std::move(cuts));
  }
  TIDELINE_TRY(const SiteInstance site, site_without_tiles(fleet, profiles));
  TIDELINE_TRY(const SiteSchedule schedule, policies.decide(site, Demands(fleet, profiles)));
  return plan_report(fleet, profiles, options, site, schedule, nullptr);
}

}  // namespace tideline::fleet
