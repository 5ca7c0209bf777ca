// FleetView: what a coordinator knows of its fleet at one moment, for those who ask. A value.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/site_files.h"
#include "control/coordinator/store.h"
#include "control/coordinator/task_tally.h"
#include "control/tasks/frame_pipe.h"
#include "net/trust/standing.h"
#include "net/wire/messages.h"
#include "planning/fleet/plan_fleet.h"
#include "runtime/events/measured_agreement.h"
#include "runtime/executors/tile_sharing.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::fleet {

enum class TaskState : std::uint8_t {
  kRunning,
  kFailing,  // it runs, and for some deadlines nothing has been answered
  kAway,     // it runs, and its camera sends nothing
  kEnded,    // its frames have
  kRefused,  // no room
  kDown,     // a node that it needs does not answer
};
std::string_view to_string(TaskState state);

// A TaskRoute, with names.
struct RouteView {
  std::string source;
  std::string gateway;
  std::string server;
  std::string cut;
  double rate_hz = 0;
  std::string variant = {};   // as in TaskRoute
  std::string codec = "raw";  // between gateway and server
  std::uint32_t blocks = 0;   // on the gateway
};

struct TaskView {
  FleetTask task;
  std::string model;
  bool submitted = false;  // it is not in the fleet's file
  TaskState state = TaskState::kDown;
  std::string why;  // of all states but running
  bool is_starting = false;
  // Of the plan, when it runs():
  std::string cut;
  std::string tiles = {};  // tiles_word(); empty: it is cut
  std::vector<std::string> gateways;
  std::vector<std::string> nodes;
  std::vector<RouteView> routes = {};  // none in tiles
  std::optional<Millis> predicted;
  std::optional<Millis> bound;

  std::size_t stored = 0;  // its place in FleetView::stored
  RequestCounts recent;
  std::string last_failure;
  std::optional<FrameCounts> frames;
  std::vector<GateCount> gates;              // what they have answered since the task began here
  std::vector<std::string> notes = {};       // settings that are not in effect, and why
  std::uint64_t retries = 0;                 // since the task began here
  std::uint64_t hedges = 0;                  // the same
  double rate_share = 1;                     // of its rate, that is guaranteed
  std::optional<TaskTotals> totals = {};     // none for a submitted task that no longer fits the fleet
  std::string variant = {};                  // of the plan; empty: the full model
  bool lacks_capacity = false;               // it does not run, and could on more servers
  std::optional<StealCounts> stealing = {};  // of a task with `work_stealing`, since it began here
  // Since this process started:
  Millis outage{0};  // in any state but running and ended
  std::optional<Millis> since_result = {};
  std::vector<MeasuredAgreement> agreement = {};  // of the lossy options in its plan
  double achieved_hz = 0;                         // TaskTally::achieved_hz()
  std::string model_hash = {};                    // ModelVersion::hash

  double guaranteed_hz() const { return runs() ? rate_share * task.rate_hz : 0; }
  bool runs() const { return state != TaskState::kRefused && state != TaskState::kDown; }
};

struct SilentNode {
  std::string name;
  SteadyTime since{};
  std::vector<std::string> tasks;     // that were there
  std::optional<Error> refusal = {};  // as NodeWatch::refusal(); nothing if it just does not respond
};

// A new plan that the controller has caused.
struct FleetSwitch {
  struct Move {
    std::string task;
    std::string from;
    std::string to;
  };
  Millis at{0};  // since this coordinator started
  std::string why;
  std::vector<Move> moves = {};
};

struct CertificateView {
  std::string node;  // empty: the coordinator's own
  trust::WallTime expiry;
  bool expires_soon = false;
};

// The month of the uplink. Times are milliseconds since 1970, and 0 while the stored count cannot be read.
struct MonthlyUse {
  std::string link = {};
  Bytes budget_bytes = 0;  // 0: it has none
  Bytes used_bytes = 0;
  Bytes allowed_bytes = 0;  // so far
  Bytes forecast_bytes = 0;
  std::int64_t since_ms = 0;
  std::int64_t ends_ms = 0;
  bool is_held = false;
  std::string error = {};  // of counting or storing

  bool is_spent() const { return budget_bytes > 0 && used_bytes >= budget_bytes; }
  std::string_view state() const {
    if (is_spent()) return "spent";
    return is_held ? "held" : "open";
  }
};

struct DashboardView {
  std::string address;     // with the port that it has
  bool is_pinned = false;  // by the command line, so that a site's stored address has no effect
};

struct FleetView {
  std::shared_ptr<const StoredFleet> stored;  // counters, as a crash would leave them
  std::vector<TaskView> tasks;                // without those that were removed
  std::vector<SilentNode> silent;
  std::vector<FleetSwitch> switches;
  std::string policy;
  std::vector<FleetResource> resources;
  std::vector<std::optional<wire::NodeStatus>> node_status;  // of the resources that are nodes
  std::string state_error;                                   // why the state cannot be written; empty: it is
  std::vector<answers::SinkStatus> sinks;                    // with distinct names, and counters since the state was created
  std::uint64_t internal_errors = 0;                         // exception_count()
  const MonotonicClock* clock = &real_clock();               // whose times these are
  std::shared_ptr<const FleetProfiles> profiles;             // that the plan is made with; may be null
  std::shared_ptr<const Fleet> site;                         // without tasks; another object after each reload; may be null
  std::shared_ptr<const SiteFiles> files;                    // that it was loaded from; may be null
  struct ShortProfile {
    std::string model;
    std::string node;
  };
  std::vector<ShortProfile> short_profiles;
  std::shared_ptr<const StoredFleet> at_start;  // `used` and `sinks` as this process found them; may be null
  std::uint64_t switch_count = 0;               // since this process started; `switches` has only the latest
  std::optional<trust::Standing> standing;      // the coordinator's; nothing without TLS
  std::vector<CertificateView> certificates;    // by expiry; of a silent node as it last reported
  std::vector<PlannedPower> power = {};
  std::optional<MonthlyUse> monthly = {};
  struct Upload {
    std::string node;
    Bytes left = 0;
    double bytes_per_s = 0;  // 0: not known yet
  };
  std::vector<Upload> uploads = {};
  std::optional<DashboardView> dashboard = {};
  std::vector<std::string> open_to = {};  // the networks of --open-to
  std::size_t running() const;
  std::map<std::string, SourceAccount> accounts() const;
};

// The one account that every report shows. A queue keeps its own; that of a camera follows from its requests.
SourceAccount account_of(const TaskView& task, const StoredFleet& stored);

// The keys of docs/guides/fleets.md, as JSON. `edited`: edited_files().
std::string status_json(const FleetView& view, const std::vector<std::string>& edited = {});
// The key `frames` of a task, there and in the report of `local fleet`.
nlohmann::ordered_json frames_json(const std::optional<FrameCounts>& frames);
// The same for the key `work_stealing`.
nlohmann::ordered_json stealing_json(const std::optional<StealCounts>& counts);
// The key `power`, there and in `fleet plan`.
nlohmann::ordered_json power_json(const std::vector<PlannedPower>& power);

}  // namespace tideline::fleet
