// GateTally: names the gate or exit that each result comes from, and counts what the gates of a model have done, across changes
// of the plan. Thread-safe.
//
//   TIDELINE_CHECK_OK(tally.follow(plan, cluster, {.at_source = positions, .exits = exits, .caches = caches}));
//   tally.add(response);
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "core/base/mutex.h"
#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/program.h"
#include "runtime/executors/executor.h"
#include "runtime/gating/gate_counts.h"

namespace tideline {

// The gates that a deployment uses.
struct ActiveGates {
  std::vector<std::size_t> at_source = {};  // positions in loaded.gates
  std::vector<GatedExit> exits = {};
  std::vector<GatedCache> caches = {};
};

class GateTally {
 public:
  // `loaded` must outlive it. `endings`: its exits by RunAnswer::ending - 1. `rules`: the positions in loaded.gates that
  // SourceGateOutcome::rule refers to. Both hold for every plan, since a node may have stored results of an earlier one.
  GateTally(const LoadedModel& loaded, std::vector<GatedExit> endings, std::vector<std::size_t> rules)
      : loaded_(loaded), endings_(std::move(endings)), rules_(std::move(rules)) {}

  // Requests run by this plan from now on. `program`: lowered with the exits and caches of `active`.
  void follow(Program program, const ActiveGates& active);
  Status follow(const Plan& plan, const Cluster& cluster, const ActiveGates& active);

  // Sets `origin` and `gate`, and counts the response. Before follow() it only sets `origin`.
  void add(InferResponse& response);
  // The same without counting it, for a warm-up.
  void learn(InferResponse& response);
  // Sets the stage ids of reports that have only the names of their nodes, as stored results do.
  void number_stages(RunAnswer& answer) const;
  // The result of that gate was compared with the whole model's.
  void judge(std::size_t gate, const EarlyVerdict& verdict);

  // By position in loaded.gates.
  std::vector<GateCount> counts() const;

 private:
  std::optional<std::size_t> source_gate_of(const InferResponse& response) const;

  const LoadedModel& loaded_;
  const std::vector<GatedExit> endings_;
  const std::vector<std::size_t> rules_;
  mutable Mutex mutex_;
  Program program_ TIDELINE_GUARDED_BY(mutex_);
  std::vector<std::size_t> active_ TIDELINE_GUARDED_BY(mutex_);   // at the source
  std::optional<GateCounts> counts_ TIDELINE_GUARDED_BY(mutex_);  // of the current plan
  std::vector<GateCount> at_source_ TIDELINE_GUARDED_BY(mutex_);  // the same
  std::vector<GateCount> before_ TIDELINE_GUARDED_BY(mutex_);     // of earlier plans
};

// Adds what other sources or plans have counted at the same gates.
void add_counts(std::vector<GateCount>& sum, const std::vector<GateCount>& more);

}  // namespace tideline
