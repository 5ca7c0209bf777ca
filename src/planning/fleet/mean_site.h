// A site without queueing, in which a task takes what its requests keep busy on average, with any of the cuts with which one
// alone is in time. No plan has more tasks than it, so its bound and its prices are those of the plan. With one path for each
// source it is the problem of Li, Ota and Dong (planning/schedule/instance.h), on which a policy of schedule/ can select the
// tasks. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {

// With the cuts on the default paths.
struct MeanSite {
  schedule::Instance instance;                   // servers as the site's
  std::vector<std::size_t> tasks;                // of the fleet: those that have such a cut
  std::vector<std::vector<std::uint32_t>> cuts;  // [model][layers - 1]: of Demands::cuts()
};
MeanSite mean_site(const Fleet& fleet, const Demands& demands, const SiteInstance& site);

// Sets the plan's upper bound and the prices of its resources.
Status add_bound(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, const FleetPlanOptions& options,
                 FleetPlan& plan);

struct PolicyChoice {
  std::size_t task = 0;
  std::uint32_t cut = 0;  // among Demands::cuts()
};
// The tasks that the options' offline policy selects on their default paths, by falling priority. kInvalidArgument for a site
// that site_instance() refuses.
Result<std::vector<PolicyChoice>> policy_choices(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands,
                                                 const FleetPlanOptions& options);

}  // namespace tideline::fleet
