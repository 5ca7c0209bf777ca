// Tasks that arrive at a site, decided by a policy of planning/schedule/online (docs/guides/fleets.md#online-policies).
//
// The policy sees mean loads (mean_site.h), and decides as it does in `tideline schedule`. Each of its answers must also pass the
// deadline test of schedulability.h. If that fails, the newcomer gets the nearest cut that passes, or else it is refused and
// nothing changes. Tasks of a higher priority, and those on routes that the policy does not know, only reduce its capacities.
//
// Pure functions; thread-safe.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

struct Arrival {
  std::size_t task = 0;
  std::vector<std::size_t> moved = {};    // other tasks that got another cut with it
  std::vector<std::size_t> evicted = {};  // other tasks that lost their place for it
};

struct Arrivals {
  Placement placement;                              // after the last one
  std::vector<Arrival> arrivals = {};               // in the order of the decisions
  std::map<std::size_t, std::string> reasons = {};  // of the tasks that were refused or evicted
  // Tasks that need more than the choice of a cut on the default path, such as variants or tiles. By falling priority.
  std::vector<std::size_t> undecided = {};
  schedule::Instance own_arrivals = {};  // the history with these arrivals, if the policy learns from them
};

// Returns kInvalidArgument if the policy is an online one, and a task is pinned or has no path through a gateway to a cloud.
Status check_online_policy(std::string_view policy, const Cluster& cluster, std::span<const FleetTask> tasks);

// The instance on which a policy decides if all tasks of the fleet arrive at an empty site. Errors as of site_instance().
Result<schedule::Instance> online_instance(const Fleet& fleet, const FleetProfiles& profiles);

// The tasks that have neither a placement nor tiles arrive, by falling priority and then in the fleet's order. The others must be
// listed from the oldest to the newest. `own_arrivals` is the result of the previous call. Without `explains_refusals`, the
// reason is empty for a lack of capacity. REQUIRES: check_profiles(), and the options' policy is an online one.
Result<Arrivals> decide_arrivals(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement,
                                 const schedule::Instance& own_arrivals, const FleetPlanOptions& options);

}  // namespace tideline::fleet
