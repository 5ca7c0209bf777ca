#include "control/launch/fleet_private.h"

#include <fmt/format.h>

#include "control/api/private_task.h"
#include "control/tasks/fleet_models.h"
#include "planning/fleet/private_admission.h"
#include "planning/task/options.h"
#include "runtime/executors/private_executor.h"

namespace tideline::fleet {
namespace {

Status load_parts_for(const TaskCaller& caller, Cluster cluster, const FleetTask& task, bool is_emulated, FleetModel& model) {
  cluster.source = static_cast<NodeId>(task.sources.front().node);
  TaskSpec spec{.entry = kAtFleet, .is_private = true, .server = task.parties->server, .dealer = task.parties->dealer};
  if (is_emulated) spec.profile_source = ProfileSource::kEmulation;
  spec.inputs.model = arguments_of(model);
  TIDELINE_CHECK_OK(check_private_task(spec, cluster, {}, caller));
  if (model.private_parts) return {};
  TIDELINE_TRY(const Task loaded, load_private_task(spec, cluster, {}, caller));
  TIDELINE_TRY(const PrivateTimes times, time_parties(loaded.two_party->model.device.circuit));
  model.private_parts = std::make_shared<PrivateParts>(PrivateParts{std::move(loaded.two_party->model), times});
  return {};
}

}  // namespace

Status load_private_parts(const TaskCaller& caller, Fleet& fleet, bool is_emulated) {
  for (FleetTask& task : fleet.tasks) {
    if (!task.parties) continue;
    if (task.tolerance == 0) task.tolerance = kPrivateTolerance;
    if (const Status loaded = load_parts_for(caller, fleet.cluster, task, is_emulated, fleet.models[task.model]); !loaded)
      return with_context(respelled(loaded.error(), kAtFleet), fmt::format("[fleet] task '{}'", task.name));
  }
  return {};
}

}  // namespace tideline::fleet
