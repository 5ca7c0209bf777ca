// The life cycle of one task, as a pure function. TaskDeployer reports events and performs the actions.
//
//             Assigned            Checked              Deployed
//  refused ------------> waiting --------> starting ------------> running <--------------------+
//  down                     ^                 |                    |   |                       | Deployed
//    ^                      +-----------------+       Lost, Checked|   | Checked               |
//    |                   DeployFailed, Superseded                  v   +---------------+       |
//    |                                                                     Checked     v       |
//    |                                                         outdated ----------> switching -+
//    +--- Unassigned or InputFailed in any phase,                  ^                   |
//         and DeployFailed when no retry can help                  +-------------------+
//                                                                      DeployFailed
//
// The three phases on the right have a runner and give results. An outdated task runs again without a deployment if the plan
// returns to its routes.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::fleet::lifecycle {

// Shares that other tasks release may become free a little later than they are needed.
inline constexpr std::chrono::milliseconds kShareRetryDelay{250};
// A deployment is retried for this long. Then the planner has to find another place.
inline constexpr std::chrono::seconds kRetryTime{4};
// By then the task's own previous routes have released their shares, so another task must hold the missing ones.
inline constexpr std::chrono::milliseconds kOwnSharesTime{1500};
// The delay after a failure that will not be over in a moment.
inline constexpr std::chrono::seconds kRedeployDelay{2};

enum class Phase : std::uint8_t {
  kRefused,    // The plan has no capacity for the task.
  kDown,       // The task has no place, because of an outage or a failed deployment.
  kWaiting,    // It has a place, and waits for an upload or for the time of its retry.
  kStarting,   // Its first plan is being deployed.
  kRunning,    // It runs the plan that it should.
  kOutdated,   // It runs another plan, and waits for an upload or for the time of its retry.
  kSwitching,  // It runs another plan while the new one is being deployed.
};
std::string_view to_string(Phase phase);

struct State {
  Phase phase = Phase::kDown;
  Error cause = {};                              // Why the task does not run. The message is empty if it does.
  std::optional<SteadyTime> failing_since = {};  // Deployments have failed since then.
  SteadyTime retry_at = {};                      // No deployment starts earlier.
  SteadyTime deployed_at = {};
  bool is_lost = false;     // A node has lost what was installed.
  bool falls_back = false;  // The next deployment leaves out the servers, which have failed the last one.

  bool has_runner() const { return phase == Phase::kRunning || phase == Phase::kOutdated || phase == Phase::kSwitching; }
  bool is_deploying() const { return phase == Phase::kStarting || phase == Phase::kSwitching; }
  // Whether only time or an upload stands between the task and its next deployment.
  bool is_pending() const { return phase == Phase::kWaiting || phase == Phase::kOutdated; }
  bool has_failed_for(Nanos time, SteadyTime now) const { return failing_since && now - *failing_since >= time; }
};

// A plan has given the task a place.
struct Assigned {
  bool has_other_nodes = false;
};
// The task has no place any more.
struct Unassigned {
  bool is_refused = false;  // It lacks capacity; otherwise it is down.
  Error cause = {};
};
// The deployment in progress is for nodes that the plan has left.
struct Superseded {};
// The deployer has compared what runs with what should run.
struct Checked {
  bool is_current = false;  // The runner has the routes that it should have.
  bool can_deploy = true;   // They need no upload, and the task is not on hold.
};
struct Deployed {};
struct DeployFailed {
  Error error;
  bool is_local = false;  // The deployment has left out the servers.
  bool was_cancelled = false;
  bool has_results = false;         // The previous plan or its standby still gives results.
  bool others_may_release = false;  // Another task is leaving its previous plan, whose shares it still holds.
  bool can_avoid = false;           // The task can be planned without the node that has failed.
  bool can_fall_back = false;       // It has routes on its gateways alone, and does not run them yet.
  bool blocks_others = false;       // Another task lacks capacity on a node of its previous plan.
};
// The source of the task's frames could not be opened.
struct InputFailed {
  Error error;
};
// A node has restarted, or no longer knows the plan.
struct Lost {};
using Event = std::variant<Assigned, Unassigned, Superseded, Checked, Deployed, DeployFailed, InputFailed, Lost>;
// The event with all of its inputs, for the log.
std::string to_string(const Event& event);

enum class Action : std::uint8_t {
  kNone,
  kDeploy,
  kCancel,  // Cancel the deployment in progress.
  kReport,  // Tell the planner that the place cannot be deployed. The runner continues.
  kStop,    // Give up the place, the deployment, the upload and the runner.
};

struct Transition {
  State next;
  Action action = Action::kNone;
  std::string_view rule = {};  // Why a failure has this outcome, for the log.
};

// An event that cannot occur in a phase changes nothing.
Transition step(const State& state, const Event& event, SteadyTime now);

}  // namespace tideline::fleet::lifecycle
