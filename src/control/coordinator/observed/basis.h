// The basis of planning, as a pure function of what the lanes report: which nodes and links count as down, and which as slow
// (docs/internals/supervision.md#following-the-site). A lane is a node's engine or a link. The basis decides only what is
// guaranteed. The dispatcher uses every route that works, whatever the basis says.
//
//   BasisStep step = next_basis(cluster, state, report);
//   if (step.has_changed) replan_on(step.state.basis);
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "planning/fleet/outage.h"

namespace tideline::fleet {

// Whether a task on a lane is below its guarantee, or on its standby. Of several tasks, the highest value counts.
enum class Shortfall : std::uint8_t {
  kNone,
  kBridged,  // The task has a second route.
  kUnbridged,
  kStarved,  // The task is late on an uplink or server, and its standby has to yield to other tasks' reservations.
};

// Of one lane, since the previous report.
struct LaneReport {
  std::vector<double> slowdowns = {};  // the measured time of a run or a transfer, over the planned one
  std::vector<double> round_trips_ms = {};
  bool is_measured_by_traffic = false;  // and not only by probes
  Millis carried{0};                    // the time that a link's delivered bytes take at its stated bandwidth
  bool is_probe_overdue = false;
  Shortfall shortfall = Shortfall::kNone;
  bool is_blamed = false;         // The shortfall may be this link's doing.
  bool runs_late_frames = false;  // A task is late on this node, whose queue cannot help it.
};

struct SiteReport {
  Millis now{0};
  Millis switch_interval{0};
  Outage silent = {};  // without slowness
  std::map<SiteResource, LaneReport> lanes = {};
  bool has_stopped_tasks = false;  // Some task has no route, so no return is delayed.
  bool has_switched = false;       // The previous change of the basis has moved a task.
};

inline constexpr Millis kLongAgo{-1e15};

struct LaneState {
  struct Measurement {
    Millis at{0};
    double value = 0;
  };

  // Capacity.
  double slowdown = 1;  // of an engine: a running mean
  std::optional<Millis> round_trip = {};
  std::optional<Millis> slow_since = {};  // of an engine
  // Of a link, within a switch interval:
  std::vector<Measurement> slowdowns = {}, round_trips = {}, carried = {};
  Millis measured_at = kLongAgo;
  Millis used_at = kLongAgo;  // Traffic has last measured it then.

  // Silence.
  bool is_silent = false;
  Millis silent_at = kLongAgo;  // the start of the latest one
  bool is_unsteady = false;     // That has closely followed another.
  Millis returned_at = kLongAgo;

  // Unmet guarantees.
  Millis short_for{0};  // since the last long pause, switch or proposal
  Millis short_at = kLongAgo;
  Millis failed_at = kLongAgo;  // A link was last blamed then for a shortfall that needs a new plan.
  bool is_blame_early = false;  // That was a starved standby, and the server may yet prove to be its cause.
};

struct BasisState {
  Outage basis = {};
  std::map<SiteResource, LaneState> lanes = {};  // those that have been reported
  Millis now{0};
  Millis changed_at{0};
  Millis switched_at = kLongAgo;
};

struct BasisStep {
  BasisState state;
  bool has_changed = false;
  std::string why = {};  // what has changed, with the numbers
  // The basis with the nodes that have stayed slow. It replaces the present one only if its plan gives more results.
  std::optional<Outage> proposal = {};
  std::set<SiteResource> failing = {};     // the links that are blamed for a lasting shortfall
  std::set<SiteResource> unmeasured = {};  // those whose speed matters, and that no traffic measures
};

BasisStep next_basis(const Cluster& cluster, BasisState state, const SiteReport& report);
// Returns what has changed, as BasisStep::why.
std::string set_basis(const Cluster& cluster, BasisState& state, Outage next);

// The nodes that are down, and those that can be probed only through them.
std::set<std::size_t> unobserved_nodes(const Cluster& cluster, const Outage& outage);

}  // namespace tideline::fleet
