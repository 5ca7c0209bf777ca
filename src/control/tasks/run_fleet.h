// Runs a planned fleet on nodes that are up: loads the models, deploys each admitted task, starts its sources at their rates and
// reports what became of every request.
//
// A request of a task carries the task's deadline to every node, which runs the earliest first; it may be answered late (by up
// to kGrace) and is then counted so. Sources of one fleet do not start in step. Costs: a thread for each request that is under
// way, a connection of its own for each task and source.
//
//   TIDELINE_TRY(const FleetRun run, run_fleet(fleet, plan, local->cluster(), *transport, {.duration = Millis(60'000)},
//   control));
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "control/tasks/frame_pipe.h"
#include "control/tasks/task_log.h"
#include "control/tasks/task_source.h"
#include "core/base/control.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "net/transport/transport.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

// Everything that takes time takes `factor` times as long: rates and bandwidths are divided by it, deadlines, round trips and
// slowdowns multiplied. For machines that are too small for the fleet as it is. REQUIRES: factor >= 1.
Fleet stretched(Fleet fleet, double factor);

struct FleetRunSettings {
  Millis duration{60'000};  // of the sources, by the clock
  bool verify = false;      // hold every answer against the unsplit model, run in this process
  bool shares = true;       // nodes keep what the plan reserves, in the queueing model; otherwise all go by their deadlines
  std::map<std::string, double> overdrive;  // tasks that send so many times as often as they have said
  std::string answers_store = {};  // beside which events for brokers wait (EventPublisher); without it no answers are told
  // First lets all sources send for a few seconds, a quarter of the duration, for FleetRun::alone.
  bool measure_alone = false;
  // Who looks on while it runs: at answers, and, by task, at what becomes of requests. Both may be empty.
  std::shared_ptr<EventWatcher> watcher = nullptr;
  std::function<RequestSink(std::size_t task)> watch = {};
};

// What a request of one source takes that waits for no other.
struct LoneRequest {
  Millis gateway{0};  // of its engine
  Millis cloud{0};
  Millis rest{0};  // links, codecs, and what the programs themselves take
  Millis total() const { return gateway + cloud + rest; }
  // Of the engine of a node of that tier: a task computes on one gateway and in one cloud.
  Millis& engine(Tier tier) { return tier == Tier::kCloud ? cloud : gateway; }
};
// By the cost model.
LoneRequest lone_request(const Fleet& fleet, const Estimate& estimate);

struct FleetTaskRun {
  TaskFigures figures;                // of tasks that were refused: nothing
  bool verified = false;              // every answer is the unsplit model's, and there is at least one
  std::string first_failure;          // of a request that was not answered
  std::optional<FrameCounts> frames;  // of a task whose frames come on standard input
  std::vector<GateCount> gates;       // of the model's, what they have answered; all sources together
};

// What requests really took of a link or a node, over the time that sources ran.
struct FleetUse {
  double mbit_s = 0;  // of links: upwards
  double cores = 0;   // of nodes: engines busy
};

struct FleetRun {
  std::vector<FleetTaskRun> tasks;    // one per task of the fleet
  std::vector<FleetUse> resources;    // one per resource of the plan
  std::vector<std::string> answers;   // what became of them at each place, for people
  std::vector<std::string> left_out;  // files of folders that were not sent, and why, for people
  std::vector<LoneRequest> alone;     // of each source of the admitted tasks; only if that was asked for
  std::uint32_t on_time = 0;          // admitted tasks with at most one request in a hundred late or dropped
  double seconds = 0;
};

// What a model of the fleet is loaded from.
inline ModelArguments arguments_of(const FleetModel& model) {
  return {.model = model.file, .config = model.config, .input = model.input};
}
// The model of that number, with a made-up picture where cameras give the real ones.
// `profiles`: of its nodes, where there are some; a null one is none.
Result<LoadedModel> load_model_of(const Fleet& fleet, std::size_t number, const Control& control,
                                  std::span<const Profile* const> profiles = {});

// The models of a fleet, loaded and cut as their profiles are. kInvalidArgument names a model whose profiles are of another file,
// configuration or cut.
Result<std::vector<LoadedModel>> load_models(const Fleet& fleet, const FleetProfiles& profiles, const Control& control);

// `cluster`: the fleet's, with the addresses to use. kDisconnected and the like name a node that does not answer while tasks are
// deployed; later failures are counted with their tasks.
Result<FleetRun> run_fleet(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan,
                           const std::vector<LoadedModel>& models, const Cluster& cluster, Transport& transport,
                           const FleetRunSettings& settings, const Control& control);

}  // namespace tideline::fleet
