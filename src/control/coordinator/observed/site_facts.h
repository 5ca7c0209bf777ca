// SiteFacts: what is known about a site in one round, and what follows from it for the routes of a task. Pure functions.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/managed_task.h"
#include "control/coordinator/node_watch.h"
#include "planning/fleet/outage.h"

namespace tideline::fleet {

struct SiteFacts {
  const Fleet& site;  // It need not have its tasks.
  const FleetProfiles& profiles;
  const NodesSeen& seen;  // the latest probes
  const Outage& basis;    // what the planner counts as down or slow
};

// Whether one of these nodes is dead, or cannot be reached from another of them.
bool crosses_outage(const NodesSeen& seen, const std::vector<std::size_t>& nodes);
// These two judge the nodes and links of the task's runner.
bool is_route_down(const SiteFacts& facts, const ManagedTask& task);
bool is_route_slow(const SiteFacts& facts, const ManagedTask& task);
// Returns TaskRunner::Change::working for a move to `next`.
std::optional<std::vector<Plan>> working_plans(const SiteFacts& facts, const ManagedTask& task, const Place& next,
                                               bool leaves_slow_routes);

// Returns the task with the model to which the routes of its plan refer.
FleetTask as_planned(const Fleet& site, const ManagedTask& task);
// The engines and links of a route, in the order of a request.
std::vector<SiteResource> resources_on(const FleetTask& task, const TaskRoute& route);
// The predicted time of a request on one node, or 0 if the route computes nothing there.
Millis compute_on(const SiteFacts& facts, const FleetTask& task, const TaskRoute& route, std::size_t node);
// Returns the predictions with which TaskTraffic compares the task's results.
std::map<std::string, TaskTraffic::Expected> expected_traffic(const SiteFacts& facts, const ManagedTask& task);

}  // namespace tideline::fleet
