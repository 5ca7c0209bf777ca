// A placement of models as a fleet file, with each task pinned to its node and route. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "research/placement/application.h"
#include "research/placement/audit.h"

namespace tideline::placement {

// Turns a path of the application's file into one of the fleet's file.
using PathRewriter = std::function<std::string(const std::string&)>;
// Whether the model's config has `noise`.
using NoiseTest = std::function<bool(const OperatorModel&)>;

// kUnsupported names an operator that a fleet cannot run: one that computes without a model, or a model that has several inputs
// or follows two others. Call it before placing.
Status check_runs_as_fleet(const Application& application);

struct PlacedFleet {
  std::string yaml;
  std::vector<std::string> notes;  // where the fleet departs from the placement
};
// REQUIRES: check_runs_as_fleet() has passed, and the placement is feasible.
PlacedFleet write_placed_fleet(const Application& application, const Cluster& cluster, const Placement& placement,
                               const std::string& cluster_file, const PathRewriter& rewrite, const NoiseTest& has_noise);

}  // namespace tideline::placement
