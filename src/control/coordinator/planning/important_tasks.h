// Which tasks a plan keeps off the links and servers that have been too slow for their guarantees.
#pragma once

#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"

namespace tideline::fleet {

// Their estimates are uncertain, so an important task must not rely on them to leave its gateway to a lesser one. By falling
// priority, each task that outranks another on its gateway avoids such a server, as long as these tasks fit without it.
// `site` is the fleet on `outage`.
void keep_important_tasks_local(Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                                const std::vector<TaskHistory>& history, const FleetPlanOptions& options);

}  // namespace tideline::fleet
