// The plan of a fleet from what admission has decided: names, routes, cuts, shares, predictions, and the reasons of refusals.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "planning/fleet/demand.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {

// What the queueing model has decided for one task.
struct TaskVerdict {
  std::optional<std::uint32_t> cut = {};  // among Demands::cuts(); nothing: it is refused
  Millis bound{0};                        // of an admitted task
  std::string why = {};                   // of a refused one
  std::vector<FleetNeed> needs = {};
  std::optional<double> max_rate_hz = {};
};

// In the queueing model, on any site; one verdict for each task. Without an upper bound and prices: see add_bound() in
// mean_site.h. Errors of alone().
Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const Demands& demands, const std::vector<TaskVerdict>& verdicts);
// In the other models. `schedule` is of `site`.
Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const SiteInstance& site, const SiteSchedule& schedule);

// Enters the multipliers of the site's instance as the prices of the plan's resources.
void set_prices(const SiteInstance& site, const schedule::Multipliers& prices, FleetPlan& plan);

}  // namespace tideline::fleet
