// The planning step of a running fleet: from the site as it is now and where tasks have been, to where they run next. Tasks stay
// where they are if they can, return to where they were before an outage, and the others are admitted by falling priority.
//
// The site may differ in any way from the one of the last step: links may be missing (outage.h), and speeds, bandwidths and
// profiles may have changed. Pure functions; thread-safe.
//
//   TIDELINE_TRY(const Replanned next, replan(site, profiles, history, {.moves = 2}, options));
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/readmit.h"

namespace tideline::fleet {

struct TaskHistory {
  std::optional<TaskPlacement> current = {};  // where it runs; tiles that run are in FleetTask::tiled
  std::optional<TaskPlacement> home = {};     // where it last ran while all nodes on its paths worked
  bool is_provisional = false;                // it has no home, and the outage in which it was placed is over: place it anew
  bool was_down = false;                      // it takes its home back from the tiles of tasks that are no more important
  std::vector<std::string> tile_nodes = {};   // the workers of its last tiles
  // Of a task that runs at a lower rate rather than not at all: the rate that it asks for. FleetTask::rate_hz is the present one.
  double full_rate_hz = 0;
  bool may_lower_rate = false;
  bool takes_any_rate = false;   // With may_lower_rate: its rate may also fall below the first step, down to kRateShareMin.
  bool has_slow_server = false;  // It shares a lowered rate with the equal tasks of all sources.
};

// Rates are lowered in steps of one part in so many.
inline constexpr std::uint32_t kRateSteps = 16;
inline constexpr double kRateShareMin = 1.0 / (kRateSteps * kRateSteps * kRateSteps);

// The same for tasks that a user would call equal: in sources, model, rate, deadline and priority. Such tasks lose equally.
std::string equality_key(const Fleet& site, const FleetTask& task, double full_rate_hz);

struct Replanned {
  Fleet fleet;  // with FleetTask::tiled and the rates of the new plan
  FleetPlan plan;
};

// `history` has one entry for each task of `site`. Running tasks that no longer fit together are stopped, the least important
// first, and admitted again where possible. A task that is not admitted has its reason in the plan. `options` are of the queueing
// model. Errors of plan_as().
Result<Replanned> replan(Fleet site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history,
                         const ReadmitLimits& limits, const FleetPlanOptions& options);

// At the start: the homes and tiles of `history` if they still fit, and otherwise the plan of plan_fleet() with `full`, and its
// errors. Tasks that are left out get a lower rate if they may.
Result<Replanned> first_plan_of(Fleet site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history,
                                const ReadmitLimits& limits, const FleetPlanOptions& options, const FleetPlanOptions& full);

// A latency has to fall by this factor to be worth a new plan. The slack is added to both latencies.
inline constexpr double kLatencyGainMin = 1.25;
inline constexpr Millis kLatencySlack{1};

// Whether `next` is worth the switch from `present`. The first difference decides: by falling priority, the tasks at their full
// rate, the tasks that run, their rates and their accuracy; then, with `for_latency`, the latencies, of one task and of the
// product of all. REQUIRES: both plans are of the tasks of `history`.
bool is_worth_switching(const Replanned& present, const Replanned& next, const std::vector<TaskHistory>& history,
                        bool for_latency = true);

// Exchanges the places of equal tasks in `next`, so that as many as possible stay where they are in `present`.
Replanned with_fewest_moves(const Replanned& present, Replanned next, const FleetProfiles& profiles,
                            const FleetPlanOptions& options);

// The current placements that are possible on the site.
Placement current_placement(const Fleet& site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history);

}  // namespace tideline::fleet
