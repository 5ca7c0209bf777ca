// The plan of a fleet: which tasks run, where each is cut, what each has of links and processors, and what holds the others back.
//
// In the queueing model admission_search.h looks for the most tasks that pass the test of schedulability.h
// (docs/internals/admission.md); a policy other than `price` and `exhaustive` first selects the tasks, and only those can run.
// An online policy decides as in online_arrivals.h.
// The others then get tiles where possible (tile_admission.h). In the paper's and the extended model the policies of schedule/
// decide alone, on the instance of site.h.
//
// Pure functions; thread-safe.
//
//   TIDELINE_TRY(const FleetPlan plan, plan_fleet(fleet, profiles, {.policy = fleet.policy, .model = fleet.model}));
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {

// Two policies that no schedule has, to compare with: every task is let in, with all it has on its gateway, or all in the cloud
// (but for the blocks that it keeps). They have no bound, and what they reserve is the mean of what they need.
inline constexpr std::string_view kAllEdge = "all-edge";
inline constexpr std::string_view kAllCloud = "all-cloud";

// kInvalidArgument, with the names there are, for what is neither of the two nor a policy of schedule/ that can plan a fleet.
Status check_policy(std::string_view policy);
// Whether the queueing model's own search chooses the tasks and their cuts, and not a published policy.
inline bool searches_freely(std::string_view policy) { return policy == "price" || policy == "exhaustive"; }

struct FleetPlanOptions {
  std::string policy = "price";
  FleetModelKind model = FleetModelKind::kQueueing;
  std::uint64_t seed = 1;
  // Of a policy that searches.
  std::chrono::nanoseconds time_limit = std::chrono::milliseconds(500);
  std::uint64_t search_steps = 0;
  unsigned threads = 0;
  CancelToken cancel;
  bool explains_refusals = true;  // in the queueing model, where that can take longer than the plan
};

// What a task has of the nodes and links on one of its routes.
struct FleetShare {
  std::size_t gateway = 0;  // node
  std::size_t uplink = 0;   // link; SitePath::kNoLink if the gateway runs all blocks
  double mbit_s = 0;        // of the uplink
  double cores = 0;         // of the gateway, in workers
  double server_cores = 0;
  double access_mbit_s = 0;   // of the link from the source to the gateway
  double burst_requests = 0;  // that may come ahead of the rate and still be within the share
};

// What a refused task lacks: with needs - free more of it, it fits beside the admitted tasks.
struct FleetNeed {
  std::string what;  // "gw1 -> cloud", "gw1", "deadline"
  std::string unit;  // "Mbit/s", "cores": of a node as it is, so a faster one; "ms"; "MB"; "W"
  double needs = 0;
  double free = 0;
};

// One way in which a task's pictures, or what is made of them, could cross to the cloud.
struct FleetCarriage {
  std::string what;  // "video", "key-frames", "jpeg", "tensors"
  std::string cut;   // cut_name()
  double bytes = 0;  // of a request
  Millis predicted{0};
};

struct FleetTaskPlan {
  bool admitted = false;
  std::uint32_t blocks = 0;         // on the gateway of its first route
  TaskPlacement routes = {};        // none for a task in tiles
  std::string cut;                  // cut_name()
  std::string codec = "raw";        // in which that crosses to the cloud
  std::vector<std::size_t> nodes;   // that compute, gateways first
  std::vector<FleetShare> shares;   // by route
  std::optional<Millis> predicted;  // of a request that meets no other: planning/cost/cost.h, of the source where it is longest
  std::optional<Millis> bound;      // that requests stay below beside the others; queueing model
  double cloud_cores = 0;           // mean
  std::vector<FleetCarriage> carriages;  // of a task whose camera's video may travel; to compare
  std::string why;                       // it was refused
  std::vector<FleetNeed> needs;
  std::optional<double> max_rate_hz = {};  // of a refused task: the highest at which it fits beside the admitted ones
  // Of a task in tiles. It then has all blocks at its source, and one share: the sum of its engines and links.
  std::optional<TiledPlacement> tiled = {};
  std::string variant = {};  // of its model, to which the routes refer (task_variants.h); empty: the full model
  // For reports: that, or the first one that a route names.
  std::string first_variant() const;
};

struct FleetResource {
  bool is_link = false;
  std::size_t index = 0;  // link or node
  std::string name;       // "gw1 -> cloud", "gw1"
  double capacity = 0;    // Mbit/s or cores
  double reserved = 0;    // the same
  double price = 0;       // tasks that one more Mbit/s or core would bring, by the dual
};

// Of a node with a power budget.
struct PlannedPower {
  std::string node;
  double budget_w = 0;
  double planned_w = 0;  // mean, with the idle power
};

struct FleetPlan {
  std::string policy;
  FleetModelKind model = FleetModelKind::kQueueing;
  std::vector<FleetTaskPlan> tasks;      // one per task of the fleet
  std::vector<FleetResource> resources;  // links, gateways, clouds
  std::optional<double> upper_bound;     // no schedule of this model admits more
  std::vector<PlannedPower> power = {};
  // By the same search, with each model whole on its gateway or on a server. Only in an explained plan of the default policy, and
  // not with tiles, variants or `max_loss`.
  std::optional<std::uint32_t> admitted_without_splitting = {};
  std::uint32_t admitted() const;
};

// Errors as of check_alone(), site_instance() and run_policy().
Result<FleetPlan> plan_fleet(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options);

Placement placement_of(const FleetPlan& plan);

// The plan that a placement is, in the queueing model: shares, bounds and waits of exactly the tasks that run. Nothing: they do
// not fit together. Without an upper bound; `why` of the others says what they would need. REQUIRES: one entry per task.
Result<std::optional<FleetPlan>> plan_as(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement,
                                         const FleetPlanOptions& options);

}  // namespace tideline::fleet
