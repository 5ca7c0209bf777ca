// A site as the problem of Li, Ota and Dong (planning/schedule/instance.h), in which a task takes of its gateways and their
// uplinks what its requests keep busy on average, with any of the cuts with which one alone is in time. Nothing waits in it, so
// no plan has more tasks than it; its bound and its prices are those of the plan, and a policy of schedule/ says on it which
// tasks are to run. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site.h"
#include "planning/schedule/instance.h"

namespace tideline::fleet {

struct MeanSite {
  schedule::Instance instance;                   // servers as the site's
  std::vector<std::size_t> tasks;                // of the fleet: those that have a cut at all
  std::vector<std::vector<std::uint32_t>> cuts;  // [model][layers - 1]: of Demands::cuts()
};
MeanSite mean_site(const Fleet& fleet, const Demands& demands, const SiteInstance& site);

struct MeanBound {
  schedule::Multipliers prices;
  double tasks_most = 0;
};
MeanBound bound_of(const Fleet& fleet, const Demands& demands, const MeanSite& mean, const FleetPlanOptions& options);

}  // namespace tideline::fleet
