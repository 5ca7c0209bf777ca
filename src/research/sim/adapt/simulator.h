// Deterministic simulation of the controller, the router and the model's replanner on a virtual clock. A seed gives a cluster, a
// model and faults: kills, freezes, silent and flapping links, and changes of bandwidth, round trip and load. Nodes and links are
// the cost model's predictions with noise, and each link has a queue. docs/internals/controller.md lists the invariants.
//
//   for (const Violation& one : simulate(17, {}).violations) report(one);
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "runtime/adapt/controller.h"

namespace tideline::adapt {

struct SimulationOptions {
  // Tests wrap it to plant a bug.
  std::function<Decision(ControlState, const Observation&, Replanner&)> step = adapt::step;
  std::function<void(Millis at, const std::string& line)> trace = {};  // may be empty
};

struct Violation {
  // "one result", "no loss", "no needless retry", "bounded resources", "bounded switches", "keep on source", "best plan",
  // "bounded wait"
  std::string invariant;
  Millis at{0};
  std::string detail;
  bool operator==(const Violation&) const = default;
};

struct SimulationCounts {
  std::uint64_t faults = 0;
  std::uint64_t requests = 0;
  std::uint64_t retries = 0;
  std::uint64_t failed = 0;
  std::uint64_t switches = 0;
  std::uint64_t hedges = 0;
  SimulationCounts& operator+=(const SimulationCounts& more);
  bool operator==(const SimulationCounts&) const = default;
};

struct SimulationResult {
  SimulationCounts counts = {};
  std::vector<Violation> violations = {};  // the first of each invariant
  bool operator==(const SimulationResult&) const = default;
};

SimulationResult simulate(std::uint64_t seed, const SimulationOptions& options);

}  // namespace tideline::adapt
