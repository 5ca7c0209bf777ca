// The audit of a placement: its metrics, and every constraint that it breaks. It reads the application and the cluster alone, and
// shares no code with the solvers. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "research/placement/application.h"

namespace tideline::placement {

struct Placement {
  std::vector<std::size_t> nodes = {};                // of each operator
  std::vector<std::vector<std::size_t>> routes = {};  // of each stream, with both ends
};

struct Audit {
  Metrics metrics{};
  std::vector<double> cores = {};            // used on each node
  std::vector<std::string> violations = {};  // "the cores of 'gw1': 2.5 are needed, and it has 2"
};

Audit audit(const Application& application, const Cluster& cluster, const Placement& placement);

}  // namespace tideline::placement
