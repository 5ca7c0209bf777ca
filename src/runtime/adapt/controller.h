// The controller: decides which plans are installed, which one is active, and what to probe (docs/internals/controller.md).
// step() is a pure function without clock, thread or socket. AdaptiveExecutor runs it on real nodes, and the simulator on a
// virtual clock.
//
//   ControlState state(cluster, {});
//   Decision decision = step(std::move(state), {.now = now, .samples = samples}, planner);
//   for (const Action& action : decision.actions) perform(action);   // outcomes go into a later Observation
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/units.h"
#include "planning/cluster/cluster.h"
#include "runtime/adapt/conditions.h"
#include "runtime/adapt/replanner.h"
#include "runtime/dispatch/route_set.h"

namespace tideline::adapt {

// One installation of a plan on the nodes. A plan that has failed is installed again under a new id.
using InstallId = dispatch::SessionKey;

inline constexpr Millis kNever{-std::numeric_limits<double>::infinity()};
inline constexpr Millis kSwitchIntervalDefault{5000};
// A smaller gain in cost never causes a switch.
inline constexpr double kGainMin = 0.03;
inline constexpr std::size_t kInstallationsMax = 24;

// kInvalidArgument outside 100 ms to 1 h.
Status check_switch_interval(Millis interval);

struct ControlSettings {
  // A planned switch comes at least so long after the previous switch. A fail-over never waits. The periods of probes and retries
  // are derived from it.
  Millis switch_interval = kSwitchIntervalDefault;
  // False: the caller monitors nodes and links itself, and reports them in every Observation.
  bool probes = true;
  // Every proposed plan stays installed, because the caller chooses among them for each request.
  bool keeps_all = false;
};

// What happened since the previous step.
struct Observation {
  struct Health {
    std::uint32_t index = 0;
    bool is_up = true;
    Millis took{0};    // by the probe that says so
    double bytes = 0;  // that it sent
  };
  struct Failure {
    InstallId installation = 0;
    std::string why;
  };
  Millis now{0};  // on any clock that does not go back
  std::vector<Sample> samples = {};
  std::vector<Health> nodes = {};
  std::vector<Health> links = {};      // also the outcome of kProbe
  std::vector<InstallId> ready = {};   // the outcomes of kInstall and kTrial
  std::vector<Failure> failures = {};  // the same, and of requests
  bool has_new_demand = false;         // the planner answers differently, although the conditions are the same
  bool has_losses = false;             // a request was refused, dropped or late
  std::uint64_t requests = 0;          // since the last step, with those that were refused
};

struct Action {
  enum class Kind : std::uint8_t {
    kInstall,  // push, install and warm up
    kTrial,    // run one sample request, and report its samples
    kSwitch,   // new requests take it
    kDrain,    // remove it after its last request
    kAbort,    // remove it now, and retry its requests
    kProbe,    // echoes over `link`
  };
  Kind kind = Kind::kInstall;
  InstallId installation = 0;
  PlanId plan = 0;
  std::string why = {};  // with the numbers; empty for trials and probes
  // Of kSwitch.
  std::optional<PlanId> from = {};
  InstallId from_installation = 0;
  bool is_fail_over = false;
  // Of kProbe.
  std::uint32_t link = 0;
  bool measures = false;  // bandwidth and round trip too; otherwise only whether it is up
  Millis timeout{0};
};

struct ControlState {
  struct Trial {
    std::optional<Millis> since = {};  // of the one in progress
    Millis passed_at = kNever;         // when the last successful one began
  };
  // Of a node or a link.
  struct Resource {
    bool is_up = true;
    std::uint32_t outages = 0;  // recent ones
    Millis down_at = kNever;
    Millis usable_at = kNever;    // after an outage
    Millis sampled_at = kNever;   // by a request
    Millis measured_at = kNever;  // by a probe
    double measured_bytes = 0;    // that this probe sent
    Millis probed_at = kNever;    // when the last probe of any kind began
    Millis probe_at = kNever;
    bool is_in_probe = false;
    bool is_probed = false;
  };
  // The plan that was active, and why it no longer is.
  struct Lost {
    InstallId installation = 0;
    PlanId plan = 0;
    std::string why;
  };

  ControlState(Cluster site, const ControlSettings& chosen);
  // Makes a plan active that the caller has installed itself.
  InstallId adopt(PlanId plan);
  // The caller has failed to install it.
  void note_refusal(PlanId plan, std::string why, Millis now);
  // Every link has been probed, and no installation is in progress.
  bool is_settled() const;

  Cluster cluster;
  ControlSettings settings;
  Estimator estimator;
  std::vector<Resource> nodes;
  std::vector<Resource> links;
  Conditions conditions = {};  // as of the last step

  std::optional<Conditions> planned_for = {};
  std::vector<PlanId> proposed = {};
  std::optional<PlanId> candidate = {};  // better than the active plan
  std::optional<Millis> candidate_since = {};
  std::optional<PlanId> recovery = {};  // the best plan if slow, idle nodes have recovered
  // Whether another plan would be better if the unused links were fast. Nothing: not known for these conditions.
  std::optional<bool> wants_links = {};
  Millis loss_at = kNever;
  double recent_requests = 0;  // Each fades with the switch interval.
  Millis counted_at{0};
  double demand_per_s = 0;                  // as in Conditions
  std::optional<Millis> steady_since = {};  // the first step, the last switch, or the last time a link went up or down

  dispatch::RouteSet routes;
  std::map<InstallId, Trial> trials = {};
  std::optional<InstallId> active = {};
  std::optional<Lost> lost = {};
  Millis switched_at = kNever;
};

struct RouteFacts {
  std::vector<std::uint32_t> links = {};  // ascending
  Millis expected{0};                     // the latency that the controller accepts; 0: as before, or unknown
};

struct Decision {
  ControlState state;
  std::vector<Action> actions = {};
  // The ready installations, in the order in which a request tries them.
  std::vector<InstallId> routes = {};
  std::map<InstallId, RouteFacts> facts = {};
};

Decision step(ControlState state, const Observation& seen, Replanner& planner);

}  // namespace tideline::adapt
