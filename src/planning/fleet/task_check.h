// A fleet's tasks against the table of rules (planning/task/rules.h), and against what their models need. Pure.
#pragma once

#include <span>
#include <string>

#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// Without those of its second model.
Features features_of(const Fleet& fleet, const FleetTask& task);

// Why the task cannot have that feature; empty: it can.
std::string conflict_with(const Fleet& fleet, const FleetTask& task, Feature feature);

// Turns the layers that the task names into numbers of blocks, by its model's `block_names`.
Status resolve_layer_names(const FleetModel& model, FleetTask& task);

// Copies what admission needs from the tasks' models, and returns the errors of all tasks. A second task follows its first.
// `may_add_sinks`: a task without images gets the fleet's MQTT sinks without their `picture`.
Status settle_tasks(const Fleet& fleet, std::span<FleetTask> tasks, bool may_add_sinks);

// The part of that which a link's `monthly` budget adds, for a fleet whose cluster is about to get one.
Status check_monthly_budget(const Fleet& fleet);

}  // namespace tideline::fleet
