#include "control/launch/fleet_private.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/api/private_task.h"
#include "control/tasks/fleet_models.h"
#include "models/private_model/party_memory.h"
#include "planning/fleet/private_admission.h"
#include "planning/measure/measure.h"
#include "planning/task/options.h"
#include "runtime/executors/private_executor.h"

namespace tideline::fleet {
namespace {

// Only the time of all its layers together is used, and every start and reload waits for it.
constexpr Millis kHeadProfileTime{300};

Status measure_clear_head(const LoadedModel& stand_in, const Control& control, PrivateParts& parts) {
  const std::string& onnx = parts.model.device.head;
  const Chain& chain = stand_in.chain;
  // The head may leave sizes open that the public file fixes, and may not read every input.
  TIDELINE_TRY(const auto session, stand_in.engine->load_onnx(onnx, {}));
  ModelArguments arguments;
  for (const TensorSpec& input : chain.cuts[chain.input_cut()].tensors)
    if (!input.shape.empty() && std::ranges::count(session->inputs(), input.name, &TensorSpec::name) > 0)
      arguments.shapes.push_back(fmt::format("{}={}", input.name, fmt::join(input.shape, ",")));
  TIDELINE_TRY(const LoadedModel head, load_model_bytes(onnx, chain.model_name, arguments, control));
  MeasureOptions options;
  options.time = kHeadProfileTime;
  options.cancel = &control.cancel;
  TIDELINE_TRY(const Profile profile, measure_profile(*head.engine, head.model, head.chain, head.sample, options));
  parts.head_time = segment_time(profile, 0, head.chain.block_count() - 1);
  parts.head_bytes = segment_memory_bytes(profile, 0, head.chain.block_count() - 1);
  return {};
}

Status load_parts_for(const TaskCaller& caller, Cluster cluster, const FleetTask& task, bool is_emulated, FleetModel& model) {
  cluster.source = static_cast<NodeId>(task.sources.front().node);
  TaskSpec spec{.entry = kAtFleet, .is_private = true, .server = task.parties->server, .dealer = task.parties->dealer};
  if (is_emulated) spec.profile_source = ProfileSource::kEmulation;
  spec.inputs.model = arguments_of(model);
  TIDELINE_CHECK_OK(check_private_task(spec, cluster, {}, caller));
  if (model.private_parts) return {};
  TIDELINE_TRY(const Task loaded, load_private_task(spec, cluster, {}, caller));
  PrivateParts parts{.model = std::move(loaded.two_party->model), .computing = {}};
  const twoparty::Circuit& circuit = parts.model.device.circuit;
  TIDELINE_TRY(parts.computing, time_parties(circuit));
  parts.circuit_bytes = kCircuitGrowth * twoparty::encode_circuit(circuit).size();
  parts.weights_bytes = private_weights_bytes(circuit);
  parts.request_bytes = private_request_bytes(circuit, twoparty::cost_of(circuit));
  if (!parts.model.server && !parts.model.device.head.empty())
    TIDELINE_CHECK_OK(measure_clear_head(loaded.loaded, caller.control, parts));
  model.private_parts = std::make_shared<PrivateParts>(std::move(parts));
  return {};
}

}  // namespace

Status load_private_parts(const TaskCaller& caller, Fleet& fleet, bool is_emulated) {
  for (FleetTask& task : fleet.tasks) {
    if (!runs_two_party(task)) continue;
    if (task.tolerance == 0) task.tolerance = kPrivateTolerance;
    if (const Status loaded = load_parts_for(caller, fleet.cluster, task, is_emulated, fleet.models[task.model]); !loaded)
      return with_context(respelled(loaded.error(), kAtFleet), fmt::format("task '{}'", task.name));
  }
  return {};
}

}  // namespace tideline::fleet
