// load_fleet() for fleet files that Tideline generates, and a check beyond it.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "models/output/output_section.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// Where a file is read while an edit of it is staged. Null: in its place.
using StagedPath = std::function<std::string(const std::string& path)>;

// May give a model other files, once its paths are resolved. Null: none gets any.
using ModelChoice = std::function<void(FleetModel& model)>;

// load_fleet() as it will be after the edit. The paths of its files are the staged ones, except for outputs and `cluster_file`.
Result<Fleet> load_staged_fleet(const std::string& path, bool may_be_empty, const StagedPath& staged,
                                const ModelChoice& choose = nullptr);

// For a file whose tasks are added and removed one by one, as the operator's are. It may have no tasks, and the fleet's sinks
// need not fit any of them yet: see check_fleet_zones(). Paused tasks stay among the others.
Result<Fleet> load_partial_fleet(const std::string& path, const StagedPath& staged = nullptr);

// The fleet in which that model uses the NAME.yaml beside it. Nothing if it has a config, a task or an array as its sample, or if
// there is no such file.
std::optional<Fleet> with_spare_config(const Fleet& fleet, std::size_t model);

// For a task whose model has these steps and no class names: refuses a name in the `classes` of its sinks.
Status check_unnamed_classes(const Fleet& fleet, const FleetTask& task, std::span<const OutputStep> steps);
// Refuses `classes` of sinks that would filter out every event. A class that `before` has already may outlast the last camera.
// `is_start`: a site that ran with a misspelt or leftover class must still start.
Status check_sink_classes(const Fleet& fleet, const Fleet* before = nullptr, bool is_start = false);

// The error that load_fleet() would return once `yaml`, which names `cluster`, has been written to `path`.
Status check_fleet_text(std::string_view yaml, const std::string& path, const Cluster& cluster);

}  // namespace tideline::fleet
