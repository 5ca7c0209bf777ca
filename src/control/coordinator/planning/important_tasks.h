// Which tasks a plan keeps off the links that have been too slow for their guarantees.
#pragma once

#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"

namespace tideline::fleet {

// The estimate of such a link is uncertain, so an important task must not take it to leave its gateway to a lesser one. By
// falling priority, each task that outranks another on a slow uplink avoids that server, as long as these tasks fit without it.
// `site` is the fleet on `outage`.
void keep_important_tasks_off_slow_links(Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                                         const std::vector<TaskHistory>& history, const FleetPlanOptions& options);

}  // namespace tideline::fleet
