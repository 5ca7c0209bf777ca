#include "runtime/deploy/stream_program.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "core/base/error_reason.h"
#include "runtime/deploy/stream_budget.h"
#include "runtime/deploy/task_host.h"
#include "runtime/executors/neuron_executor.h"
#include "runtime/executors/strip_executor.h"
#include "runtime/executors/tile_executor.h"
#include "runtime/gating/source_rules.h"

namespace tideline::streams {
namespace {

using Opened = Result<std::shared_ptr<Executor>>;

template <typename Pointer>
Opened as_executor(Result<Pointer> opened) {
  TIDELINE_TRY(std::shared_ptr<Executor> executor, std::move(opened));
  return executor;
}

// In a session and an account of its own: the task's reservation has no room for it.
Opened install_locally(const wire::StartStream& plan, const StreamCaller& caller, const CancelToken& cancel) {
  if (plan.parts.size() != 1 || plan.parts.front().program.stages.empty() || !plan.fallback_parts.empty() ||
      !plan.endings.empty())
    return Error{ErrorCode::kInvalidArgument, "this part of the task must run on the camera's node, without exits"};
  return install_plan(plan, {caller.transport, caller.node, caller.address, caller.owner}, cancel);
}

std::vector<TensorSpec> named_inputs(const wire::StartStream& plan) {
  std::vector<TensorSpec> inputs;
  for (const std::string& name : plan.parts.front().program.stages.front().inputs) inputs.push_back({.name = name});
  return inputs;
}

Opened install_private(const HostedPrivate& hosted, const wire::StartStream& request, const StreamCaller& caller,
                       const CancelToken& cancel) {
  // This plan computes nothing. Its installation checks the request.
  TIDELINE_CHECK_OK(install_locally(request, caller, cancel));
  const auto install_part = [&](const wire::StartStream& plan) -> Result<PrivateExecutor::ClearPart> {
    TIDELINE_TRY(const auto own, install_locally(plan, caller, cancel));
    return PrivateExecutor::ClearPart{.plan = own, .inputs = named_inputs(plan)};
  };
  PrivateExecutor::Ends ends{.inputs = named_inputs(request), .outputs = request.outputs};
  for (const wire::StartStream& plan : hosted.before) {
    TIDELINE_TRY(ends.before.emplace_back(), install_part(plan));
  }
  if (hosted.after) {
    TIDELINE_TRY(ends.after, install_part(*hosted.after));
  }
  const auto run = std::make_shared<PrivateRun>();
  TIDELINE_TRY(*run, private_run_of(hosted, caller.node));
  run->to_server = run->to_dealer = &caller.transport;
  run->owner = caller.owner;
  const std::chrono::milliseconds timeout(std::min<std::uint64_t>(request.patience_us / 1000, wire::kPrivateTimeoutMsMax));
  return as_executor(PrivateExecutor::open(std::move(ends), run, std::max<Nanos>(timeout, limits::kConnectTimeout), cancel));
}

Opened install_tiles(const StreamProgram& program, const wire::StartStream& request, const StreamCaller& caller,
                     const CancelToken& cancel) {
  const auto& tiles = *program.task.tiles;
  wire::StartStream before = request;
  before.outputs = {tiles.input};
  TIDELINE_TRY(auto first_blocks, install_locally(before, caller, cancel));
  const TileHost host{.transport = caller.transport,
                      .node = caller.node,
                      .address = caller.address,
                      .owner = caller.owner,
                      .before = std::move(first_blocks),
                      .input_count = program.inputs.values->size(),
                      .outputs = request.outputs};
  if (tiles.strips) return as_executor(StripExecutor::open(host, tiles, cancel));
  if (tiles.has_only_layers()) return as_executor(NeuronExecutor::open(host, tiles, cancel));
  return as_executor(TileExecutor::open(host, tiles, cancel));
}

}  // namespace

std::string_view inputs_part(const wire::StartStream& request, std::string_view payload) {
  return payload.substr(0, payload.size() - request.program_bytes - request.description_bytes - request.format_bytes);
}

Result<StreamProgram> StreamProgram::read(const wire::StartStream& request, std::string_view payload) {
  std::vector<Tensor> values;
  for (const wire::WireTensor& tensor : request.tensors) {
    Buffer data = Buffer::copy_of(std::as_bytes(std::span(payload)).first(tensor.bytes));
    values.push_back({{"input", tensor.dtype, tensor.shape}, std::move(data)});
    payload.remove_prefix(tensor.bytes);
  }
  const std::size_t position = std::min<std::size_t>(request.picture, values.size());
  values.emplace(values.begin() + static_cast<std::ptrdiff_t>(position))->spec.name = "picture";
  TIDELINE_TRY(const TaskProgram task, parse_task_program(payload.substr(0, request.program_bytes)));
  const auto has_other_outputs = [&](const auto& cut) {
    return cut.second.plan.outputs != request.outputs || !cut.second.plan.endings.empty();
  };
  if (task.dispatch && std::ranges::any_of(task.dispatch->cuts, has_other_outputs))
    return Error{ErrorCode::kInvalidArgument, "a cut of the task does not match its outputs"};
  std::set<std::size_t> used{position};
  for (const std::size_t input : task.state)
    if (input >= values.size() || !used.insert(input).second)
      return Error{ErrorCode::kInvalidArgument, "the task's state does not match its inputs"};
  return StreamProgram{task, {.values = share_inputs(std::move(values)), .position = position, .signal = task.signal}};
}

Result<std::shared_ptr<SourceGates>> StreamProgram::make_gates(const wire::StartStream& request, const StreamCaller& caller,
                                                               const CancelToken& cancel) const {
  if (task.silence) return make_silence_gate(inputs, *task.silence);
  std::vector<std::shared_ptr<Executor>> scorers;
  for (const HostedFilter& filter : task.filters) {
    TIDELINE_TRY(const auto told, wire::decode<wire::StartStream>(filter.plan, 0));
    const auto plans = install_locally(told, caller, cancel);
    if (!plans) {
      Error error = with_context(plans.error(), kFilterFeature);
      if (error.code == ErrorCode::kUnsupported) error.reason = ErrorReason::kFilterRefused;
      return error;
    }
    scorers.push_back(*plans);
  }
  return make_source_gates(request, task.filters, scorers);
}

Result<std::shared_ptr<StreamBudget>> StreamProgram::keep_budget(std::shared_ptr<StreamBudget> present,
                                                                 const HostedBudget& budget, const wire::StartStream& request,
                                                                 const StreamCaller& caller, const CancelToken& cancel) const {
  if (budget.rules.signature.image_input != inputs.position || budget.exact.outputs.size() != request.outputs.size() ||
      !request.endings.empty())
    return Error{ErrorCode::kInvalidArgument, "the task's accuracy budget does not match its inputs and outputs"};
  if (!present || !present->can_serve(budget, caller)) {
    TIDELINE_TRY(const auto exact, install_locally(budget.exact, caller, cancel));
    present = std::make_shared<StreamBudget>(budget, exact, caller, request.task);
  }
  present->set_orders(budget.orders);
  return present;
}

StreamRoutes::Open StreamProgram::opener(const wire::StartStream& request, const StreamCaller& caller) const {
  if (task.two_party) return std::bind_front(install_private, *task.two_party, request, caller);
  if (task.tiles) return std::bind_front(install_tiles, *this, request, caller);
  return {};
}

std::shared_ptr<Executor> StreamProgram::open_stream(std::shared_ptr<Executor> routes, ThreadPool& pool,
                                                     const std::shared_ptr<CropFeed>& crops, Millis period,
                                                     std::shared_ptr<RecurrentStates> states) const {
  std::optional<cascade::Cascade> second;
  if (task.then)
    second.emplace(pool, cascade::CascadeOptions{.crops = *task.then,
                                                 .deadline = std::chrono::duration_cast<Nanos>(task.then_deadline),
                                                 .second = [crops, period] { return crops->model_at(0, period); }});
  return stream_over(std::move(routes), state_slots(*inputs.values, task.state), task.signature, std::move(second),
                     std::move(states));
}

}  // namespace tideline::streams
