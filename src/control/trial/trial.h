// A trial is a coordinator's run with a fixed plan and a time limit (`local fleet`): its settings and its result. Values.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/task_tally.h"
#include "control/tasks/task_source.h"
#include "planning/fleet/plan_fleet.h"
#include "runtime/sinks/sink_status.h"

namespace tideline::fleet {

struct TrialSettings {
  Millis duration{60'000};                       // of the sources, in wall-clock time
  bool verify = false;                           // compare every result with the unsplit model, run in this process
  bool shares = true;                            // nodes enforce the plan's reservations; otherwise they go by deadlines alone
  std::map<std::string, double> overdrive = {};  // by task: a multiple of its declared rate

  double times_rate(const FleetTask& task) const {
    const auto found = overdrive.find(task.name);
    return found == overdrive.end() ? 1 : found->second;
  }
  // `number`: of the source among those of all tasks, refused ones included.
  SourceTiming timing(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t number) const {
    return {.number = number,
            .duration = std::chrono::duration_cast<Nanos>(duration),
            .times_rate = times_rate(task),
            .periodic = fleet.periodic,
            .drifts = true,
            .in_flight_max = in_flight_max_of(fleet, profiles)};
  }
};

struct Trial {
  FleetPlan plan;  // of the whole fleet, by any policy and latency model
  TrialSettings settings;
  // Called for each result, from several threads at once; may be empty.
  std::function<void(const FleetTask& task, Millis latency, const RunAnswer& answer)> on_result = {};
};

struct TaskFigures : RequestCounts {
  // Of the requests with a result, from the frame's arrival; 0 without any.
  double median_ms = 0;
  double p95_ms = 0;
  double p99_ms = 0;
  std::uint64_t answered() const { return requests - dropped - failed; }
};

// Empty for a task that was refused.
struct TrialTask {
  TaskFigures figures;
  bool verified = false;  // every result equals the unsplit model's, and there is at least one
  std::optional<Error> first_failure;
  std::optional<FrameCounts> frames;  // nothing: the task sends its model's input
  std::vector<GateCount> gates;
  std::vector<std::string> notes;  // settings that were not in effect, and why
  std::optional<StealCounts> stealing = {};
};

// The mean over the trial.
struct ResourceUse {
  double mbit_s = 0;  // of a link, upwards
  double cores = 0;   // of a node
};

struct TrialResult {
  std::vector<TrialTask> tasks;        // one per task of the fleet
  std::vector<ResourceUse> resources;  // one per resource of the plan
  std::vector<std::string> sinks;      // a summary line for each, once they are closed
  std::uint32_t on_time = 0;           // tasks
  double seconds = 0;
  std::vector<answers::SinkStatus> node_sinks = {};  // as their nodes last reported them
  std::uint64_t undelivered = 0;                     // events that the coordinator's sinks have lost or still queue
};

struct TrialProgress {
  std::optional<SteadyTime> start;  // of the sources; nothing: tasks are still being deployed
  std::optional<TrialResult> result;
};

}  // namespace tideline::fleet
