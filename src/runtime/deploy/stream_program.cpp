#include "runtime/deploy/stream_program.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "runtime/deploy/task_host.h"
#include "runtime/executors/tile_executor.h"
#include "runtime/gating/source_rules.h"

namespace tideline::streams {

std::string_view program_part(const wire::StartStream& request, std::string_view payload) {
  return payload.substr(0, payload.size() - request.description_bytes - request.format_bytes);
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
  std::set<std::size_t> used{position};
  for (const std::size_t input : task.state)
    if (input >= values.size() || !used.insert(input).second)
      return Error{ErrorCode::kInvalidArgument, "[streams] the task's state does not match its inputs"};
  return StreamProgram{task, {.values = share_inputs(std::move(values)), .position = position, .signal = task.signal}};
}

Result<std::shared_ptr<SourceGates>> StreamProgram::make_gates(const wire::StartStream& request,
                                                               const StreamPlans::Caller& caller,
                                                               const CancelToken& cancel) const {
  if (task.silence) return make_silence_gate(inputs, *task.silence);
  std::vector<std::shared_ptr<Executor>> scorers;
  for (const HostedFilter& filter : task.filters) {
    TIDELINE_TRY(const auto told, wire::decode<wire::StartStream>(filter.plan, 0));
    if (told.parts.size() != 1 || !told.parts.front().way.empty() || !told.fallback_parts.empty())
      return Error{ErrorCode::kInvalidArgument, "[streams] a filter model must run on the camera's node"};
    const auto plans = StreamPlans().successors(told, caller, StreamPlans::Start::kFirstPlan, cancel);
    if (!plans) return with_context(plans.error(), kFilterFeature);
    scorers.push_back(plans->executor());
  }
  return make_source_gates(request, task.filters, scorers);
}

Result<StreamPlans> StreamProgram::install(const StreamPlans& present, const wire::StartStream& request,
                                           const StreamPlans::Caller& caller, StreamPlans::Start start,
                                           const CancelToken& cancel) const {
  if (!task.tiles) return present.successors(request, caller, start, cancel);
  if (request.parts.size() != 1 || !request.fallback_parts.empty() || !request.endings.empty())
    return Error{ErrorCode::kInvalidArgument, "[streams] the blocks before tiles must run on the camera's node, without exits"};
  wire::StartStream before = request;
  before.outputs = {task.tiles->input};
  TIDELINE_TRY(StreamPlans plans, StreamPlans().successors(before, caller, start, cancel));
  const TileHost host{.transport = caller.transport,
                      .node = caller.node,
                      .address = caller.address,
                      .owner = caller.owner,
                      .before = plans.executor(),
                      .input_count = inputs.values->size(),
                      .outputs = request.outputs};
  TIDELINE_TRY(plans.tiles, TileExecutor::open(host, *task.tiles, cancel));
  return plans;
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
