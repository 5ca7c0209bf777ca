// Which models a task may run. Each variant of model.yaml is an entry of Fleet::models with profiles of its own, so admission
// plans a task on a variant like any other task: only FleetTask::model differs. With `max_loss` the task keeps its full model,
// and each route names its variant. Pure functions; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

// Appends a variant of that model, with its configuration, input and profile files. Add the most accurate one first.
void add_variant(Fleet& fleet, std::size_t model, const std::string& name, std::string file, double accuracy);

// The model itself, unless it is a variant.
std::size_t full_model_of(const Fleet& fleet, std::size_t model);
// Whether it is the task's full model, or a variant of that within the task's accuracy limit.
bool may_run_model(const Fleet& fleet, const FleetTask& task, std::size_t model);
// The task's full model, then the variants that it may run and whose profiles are there, the most accurate first.
std::vector<std::size_t> models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);
// Those of them that FleetTask::model may become.
std::vector<std::size_t> task_models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);
// Those that its routes may run: its present model first.
std::vector<std::size_t> route_models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);
// Whether FleetTask::model may change.
inline bool changes_model(const FleetTask& task) { return task.min_accuracy && !task.max_loss; }

// The task on that variant of its model; on the full model for an empty or unknown name.
FleetTask with_variant(const Fleet& fleet, FleetTask task, const std::string& variant);
// With each task on the model to which the plan's routes refer.
Fleet with_variants(Fleet fleet, const FleetPlan& plan);

// Why the task's `min_accuracy` cannot take effect; empty: it can, or it has none.
std::string min_accuracy_conflict(const Fleet& fleet, const FleetTask& task);

// check_alone(), which one of task_models_of() has to pass. The error is the full model's.
Status check_any_model(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

}  // namespace tideline::fleet
