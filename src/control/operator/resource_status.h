// The statuses of Fleet and Task resources, from what was applied and from what the coordinator sees. They hold no counters, so
// those of an idle fleet stay the same. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "control/coordinator/fleet_view.h"
#include "control/operator/api_names.h"

namespace tideline::fleet_operator {

struct TaskOutcome {
  enum class Kind : std::uint8_t { kApplied, kPending, kInvalid };
  static TaskOutcome of(const Json& task, Kind kind, std::string reason) {
    return {.uid = kube::uid_of(task), .generation = kube::generation_of(task), .kind = kind, .reason = std::move(reason)};
  }
  std::string uid;
  std::int64_t generation = 0;
  Kind kind = Kind::kPending;
  std::string reason;
  std::vector<std::string> members = {};  // its tasks in the coordinator; several with `count`
  Object last_valid = nullptr;            // its earlier spec, while the present one is not applied
};

// What has become of one version of a fleet's resources.
struct Outcome {
  std::int64_t generation = 0;  // of the Fleet
  bool is_invalid = false;
  bool needs_retry = false;  // something has failed that may soon work
  std::vector<std::string> notes = {};
  std::size_t nodes = 0;
  std::map<std::string, TaskOutcome> tasks = {};
  Object applied = nullptr;  // the Fleet's spec that is in effect
};

struct WantedStatus {
  Json fields;              // without observedGeneration and conditions
  std::int64_t generation;  // that they describe
  bool is_transient;        // it usually passes within seconds, and is not worth a write until it has lasted
};
// Pending is transient.
WantedStatus plain_status(std::string_view state, const std::string& reason, std::int64_t generation);

using TaskViews = std::map<std::string_view, const fleet::TaskView*>;
WantedStatus task_status(const Json& task, const Outcome& outcome, const TaskViews& views);

struct FleetSummary {
  std::string leader;
  std::uint64_t term = 0;
  std::size_t tasks = 0;
  std::size_t running = 0;
  std::size_t transient = 0;
  std::vector<std::string> notes = {};  // besides those of the outcome
};
WantedStatus fleet_status(const Outcome& outcome, const FleetSummary& summary);

// The whole status, with the condition Ready. That keeps the time of its last transition from `present`.
Json whole_status(const WantedStatus& wanted, const Json& present);

}  // namespace tideline::fleet_operator
