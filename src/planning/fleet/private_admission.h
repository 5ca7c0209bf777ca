// Admission of tasks with `private` (docs/internals/admission.md). They share their three nodes and three links only with each
// other. Each has one request in flight, so a request takes at most as long as one of every task that it meets there. Pure
// functions.
#pragma once

#include "models/private_model/split.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/site_use.h"
#include "planning/private_plan/private_plan.h"

namespace tideline::fleet {

struct PrivateParts {
  PrivateModel model;
  PrivateTimes computing;  // of time_parties()
  // Of the layers before a public file's cut, which the model's profile lacks.
  Millis head_time{0};
  Bytes head_bytes = 0;
  // Of party_memory.h.
  Bytes circuit_bytes = 0;
  Bytes weights_bytes = 0;
  Bytes request_bytes = 0;
};

// The second task of a private one has the same `parties`, so it is never cut, and is down whenever the first is. It runs its
// whole model in the clear on the device.
inline bool has_private_crops(const FleetTask& task) { return task.parties && task.frames.kind == FrameOrigin::Kind::kCrops; }
inline bool runs_two_party(const FleetTask& task) { return task.parties && !has_private_crops(task); }

// Errors of private_roles(). REQUIRES: task.parties, as all below.
Result<PrivateRoles> roles_of(Cluster cluster, const FleetTask& task);
// kInfeasible with the reason, unless it and the tasks that it meets keep their deadlines and rates, and fit the nodes' memory.
Result<TiledPlacement> place_private(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                     const SiteUse& use);
// Beside all placed tasks of the fleet. REQUIRES: it is one of them.
Millis private_bound(const Fleet& fleet, const FleetTask& task);

}  // namespace tideline::fleet
