// A fleet plans with the times of full nodes. Where those miss a task's deadline, its requests can take all workers of their
// nodes, and run as lone requests (docs/internals/cores.md). Pure functions.
#pragma once

#include "planning/cost/cost.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// A measured profile as FleetProfiles holds it for that node.
Profile as_planned(const Fleet& fleet, std::size_t node, Profile measured);

// Whether that would shorten the route, and is allowed. Only then does its estimate depend on the task's deadline.
bool may_take_all_cores(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route);
// The worker time of one request on the route's gateway, and on a server behind it.
struct WorkerTimes {
  double gateway_ms = 0;
  double server_ms = 0;
};
WorkerTimes worker_times(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route);

}  // namespace tideline::fleet
