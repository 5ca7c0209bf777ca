// `power_budget` of a fleet: a limit on the mean watts of single nodes (docs/guides/fleets.md). Pure functions;
// thread-safe.
//
//   watts = idle + sum over routes of rate * joules above idle (planning/cost/bill.h) + the cameras' decoders
//
// Example: with idle 1 W and compute 5 W, ten runs of 20 ms a second and no margin give 1 + 10 * 4 * 0.02 = 1.8 W.
#pragma once

#include <string>
#include <string_view>

#include "planning/cost/bill.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

bool has_power_budget(const Fleet& fleet, std::size_t node);
// The budget less the idle power; above 0. REQUIRES: the node has a budget.
double watts_for_tasks(const Fleet& fleet, std::size_t node);
// With the fleet's margin on the computing. REQUIRES: the share has power figures.
double joules_above_idle(const Fleet& fleet, const Bill::NodeShare& share);

// Each of these returns why a budget could not be honoured; empty: it can.
std::string budget_conflict(const Cluster& cluster, std::size_t node, double budget_w);
std::string budget_conflict(const Fleet& fleet, std::string_view policy, FleetModelKind model);
// Of the nodes that the task names for tiles or a multi-view group, whose energy is not modelled.
std::string budget_conflict(const Fleet& fleet, const FleetTask& task, bool is_tiled);

}  // namespace tideline::fleet
