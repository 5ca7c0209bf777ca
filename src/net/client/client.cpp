// Requests, and their answers.
#include "core/base/refusals.h"
#include "net/client/reach.h"

#include <algorithm>
#include <array>
#include <cstring>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "models/output/output_steps.h"
#include "net/client/stage_cache.h"
#include "net/wire/string_tensors.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// How often one request is sent at most: its plan was missing, or a connection had ended. Both may come together, when a node was
// started anew while a plan took the place of another.
constexpr int kTriesMax = 3;

// Type, rank and every dimension, as far as they are known beforehand.
bool fits(const TensorSpec& found, const TensorSpec& expected) {
  if (found.dtype != expected.dtype) return false;
  if (!has_rank(expected.shape)) return true;
  if (found.shape.size() != expected.shape.size()) return false;
  for (std::size_t i = 0; i < found.shape.size(); ++i)
    if (expected.shape[i] != kUnknownDim && found.shape[i] != expected.shape[i]) return false;
  return true;
}

Status check_outputs(const std::optional<OutputKind>& answers, const std::vector<Tensor>& outputs) {
  for (const Tensor& tensor : outputs)
    if (const Status valid = check_tensor_data(view(tensor)); !valid) return Error{ErrorCode::kCorrupt, valid.error().message};
  if (!answers) return {};
  std::vector<TensorView> views;
  for (const Tensor& tensor : outputs) views.push_back(view(tensor));
  return check_answer(*answers, views);
}

}  // namespace

Status ClusterClient::Deployed::settle(RunAnswer& came) const {
  if (came.ending > endings.size()) return Error{ErrorCode::kCorrupt, "the result names a gate that is not in the plan"};
  const std::vector<TensorSpec>& expected = came.ending == 0 ? outputs : endings[came.ending - 1U];
  bool is_answer = came.outputs.size() == expected.size();
  for (std::size_t i = 0; is_answer && i < expected.size(); ++i) {
    is_answer = fits(came.outputs[i].spec, expected[i]);
    came.outputs[i].spec.name = expected[i].name;
  }
  return is_answer ? Status() : Error{ErrorCode::kCorrupt, "the result does not match the gate that produced it"};
}

ClusterClient::Ticket::Ticket(ClusterClient& client, std::shared_ptr<Deployed> plan, const CancelToken& cancel)
    : client_(client), plan_(std::move(plan)), began_(Clock::now()), cancel_(cancel) {
  answer_.outputs.reserve(plan_->outputs.size());
}

ClusterClient::Ticket::~Ticket() {
  pending_.reset();
  client_.finished(plan_);
}

Result<std::span<std::byte>> ClusterClient::Ticket::buffer_for(std::size_t position, const wire::WireTensor& tensor) {
  // Which of the answers that the plan may have this is, is known when it is here: answer_to() looks again.
  const std::vector<TensorSpec>* expected = &plan_->outputs;
  const auto is_one_of = [&](const std::vector<TensorSpec>& outputs) {
    return position < outputs.size() && fits({{}, tensor.dtype, tensor.shape}, outputs[position]);
  };
  if (!plan_->endings.empty() && !is_one_of(*expected)) {
    const auto early = std::find_if(plan_->endings.begin(), plan_->endings.end(), is_one_of);
    if (early != plan_->endings.end()) expected = &*early;
  }
  if (tensor.index != position || position >= expected->size() || position != answer_.outputs.size())
    return Error{ErrorCode::kCorrupt, "the result's tensors do not match the plan"};
  if (tensor.encoding != wire::Encoding::kRaw)
    return Error{ErrorCode::kCorrupt, "the result is encoded, but results must be raw"};
  const TensorSpec found{(*expected)[position].name, tensor.dtype, tensor.shape};
  if (!fits(found, (*expected)[position]))
    return Error{ErrorCode::kCorrupt,
                 fmt::format("the result is {}, but the plan expects {}", describe(found), describe((*expected)[position]))};
  answer_.outputs.push_back({found, Buffer(tensor.bytes)});
  return answer_.outputs.back().data.span();
}

Result<std::unique_ptr<ClusterClient::Ticket>> ClusterClient::start(const std::vector<TensorView>& inputs,
                                                                    const RunRequest& request) {
  std::unique_ptr<Ticket> ticket;
  {
    const MutexLock lock(mutex_);
    if (request.plan == 0 ? !deployed_ : request.plan > beside_.size())
      return Error{ErrorCode::kInvalidArgument, "no plan is deployed"};
    const std::shared_ptr<Deployed>& asked = request.plan == 0 ? deployed_ : beside_[request.plan - 1];
    ticket = std::make_unique<Ticket>(*this, asked, request.cancel);
    ticket->answer_.plan = request.plan;
    ticket->answer_.origin.variant = asked->variant;
    ticket->installs_ = asked->installs;
    ++asked->running;
  }
  const Deployed& plan = *ticket->plan_;
  if (inputs.size() != plan.inputs.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the plan takes {} inputs, {} were given", plan.inputs.size(), inputs.size())};
  // Longer than that nobody waits; and the clock's arithmetic holds.
  const Nanos timeout = std::min<Nanos>(request.timeout, std::chrono::hours(24));
  // The grace lets the nodes' own word about the deadline arrive before ours.
  const SteadyTime deadline = ticket->deadline_ = ticket->began_ + timeout + timeout / 20;
  wire::Run run;
  run.epoch = plan.epoch;
  run.deadline_us = static_cast<std::uint64_t>(
      std::max<std::int64_t>(1, std::chrono::duration_cast<std::chrono::microseconds>(timeout).count()));
  if (plan.has_caches()) run.geometry = request.geometry != 0 ? request.geometry : geometry_among(inputs);
  std::vector<std::span<const std::byte>> payload;
  for (std::size_t i = 0; i < inputs.size(); ++i) {
    TIDELINE_TRY(auto tensor, wire::raw_tensor(static_cast<std::uint16_t>(i), inputs[i]));
    run.tensors.push_back(std::move(tensor));
    payload.push_back(inputs[i].bytes);
  }
  if (const Bytes planned = plan.planned_input_bytes; planned > 0) {
    Bytes bytes = 0;
    for (const TensorView& input : inputs) bytes += work_bytes(*input.spec);
    ticket->answer_.is_other_size = std::max(bytes, planned) - std::min(bytes, planned) > planned / 10;
  }
  TIDELINE_TRY(ticket->peer_, peer(static_cast<std::size_t>(cluster_.source), {deadline, request.cancel}));
  run.spare_rank = request.spare_rank;
  run.quantiser = request.quantiser;
  run.urgency = request.urgency;
  const auto buffer_for = [raw = ticket.get()](std::size_t position, const wire::WireTensor& tensor) {
    return raw->buffer_for(position, tensor);
  };
  TIDELINE_TRY(ticket->pending_, ticket->peer_->start(run, payload, buffer_for, deadline, request.cancel));
  return ticket;
}

Result<RunAnswer> ClusterClient::finish(Ticket& ticket) {
  auto answer = answer_to(ticket);
  // A node that reports damage, as of an image, has put its name to it.
  if (!answer && answer.error().code == ErrorCode::kCorrupt && answer.error().node.empty())
    return with_reason(std::move(answer).error(), ErrorReason::kBadReply);
  if (answer || answer.error().code != ErrorCode::kNotFound) return answer;
  // This request is lost, or run() sends it once more; the next one finds the plan.
  TIDELINE_CHECK_OK(put_back(ticket));
  ticket.may_try_again_ = true;
  return answer;
}

Result<RunAnswer> ClusterClient::answer_to(Ticket& ticket) {
  CallTiming call;
  auto result = ticket.peer_->finish(*ticket.pending_, &call);
  if (!result) return std::move(result).error();
  RunAnswer answer = std::move(ticket.answer_);
  answer.latency = Clock::now() - ticket.began_;
  answer.ending = result->ending;
  answer.caches = std::move(result->caches);
  answer.absent = std::move(result->absent);
  if (answer.ending > 0 || !ticket.plan_->endings.empty()) TIDELINE_CHECK_OK(ticket.plan_->settle(answer));
  const std::size_t expected =
      answer.ending == 0 ? ticket.plan_->outputs.size() : ticket.plan_->endings[answer.ending - 1U].size();
  if (answer.outputs.size() != expected || result->stages.empty())
    return Error{ErrorCode::kCorrupt, "the result is not complete"};
  // Nodes are believed as far as they can be right.
  const auto latency_ns = static_cast<std::uint64_t>(std::chrono::duration_cast<Nanos>(answer.latency).count());
  for (wire::StageTiming& timing : result->stages) {
    for (std::uint64_t* time : {&timing.receive_ns, &timing.queue_ns, &timing.compute_ns, &timing.send_ns, &timing.wait_ns,
                                &timing.return_ns, &timing.total_ns, &timing.decode_ns, &timing.encode_ns})
      *time = std::min(*time, latency_ns);
    for (std::uint64_t* bytes : {&timing.input_bytes, &timing.output_bytes})
      *bytes = std::min(*bytes, limits::kFramePayloadBytesMax);
  }
  if (ticket.plan_->keeper) {
    std::array<std::int64_t, 2> numbers{};
    std::memcpy(numbers.data(), answer.outputs.back().data.data(), sizeof(numbers));
    answer.receipt = wire::Receipt{static_cast<std::uint64_t>(numbers[0]), numbers[1] == 1};
    answer.outputs.pop_back();
  }
  TIDELINE_CHECK_OK(check_outputs(ticket.plan_->answers, answer.outputs));
  answer.inject = inject_time(call, result->stages);
  answer.stages = stage_reports(std::move(result->stages), ticket.plan_->roots);
  return answer;
}

Result<std::vector<Tensor>> ClusterClient::fetch(const RunAnswer& answer, const Patience& patience) {
  std::shared_ptr<Deployed> plan;
  {
    const MutexLock lock(mutex_);
    plan = deployed_;
  }
  if (!answer.receipt || !plan || !plan->keeper) return Error{ErrorCode::kInvalidArgument, "no node stores this result"};
  TIDELINE_TRY(std::vector<Tensor> tensors, reach(*plan->keeper, patience, [&](Peer& target, const Peer::Path& via) {
                 return target.answer(answer.receipt->number, patience, via);
               }));
  bool is_answer = tensors.size() == plan->answer.size();
  for (std::size_t i = 0; is_answer && i < tensors.size(); ++i) {
    is_answer = fits(tensors[i].spec, plan->answer[i]);
    tensors[i].spec.name = plan->answer[i].name;
  }
  if (!is_answer)
    return Error{ErrorCode::kCorrupt, fmt::format("the result stored on node '{}' does not match the plan",
                                                  cluster_.nodes[plan->keeper->destination()].name)};
  TIDELINE_CHECK_OK(check_outputs(plan->answers, tensors));
  return tensors;
}

Result<RunAnswer> ClusterClient::run(const std::vector<TensorView>& inputs, const RunRequest& request) {
  TIDELINE_TRY(auto ticket, begin_run(inputs, request));
  return end_run(std::move(ticket), inputs, request);
}

Result<std::unique_ptr<ClusterClient::Ticket>> ClusterClient::begin_run(const std::vector<TensorView>& inputs,
                                                                        const RunRequest& request) {
  const SteadyTime began = Clock::now();
  auto started = start(inputs, request);
  if (started || started.error().code != ErrorCode::kDisconnected) return started;
  // The node has ended since the last request, and may be there again.
  RunRequest rest = request;
  rest.timeout -= Clock::now() - began;
  return start(inputs, rest);
}

Result<RunAnswer> ClusterClient::end_run(std::unique_ptr<Ticket> ticket, const std::vector<TensorView>& inputs,
                                         const RunRequest& request) {
  const SteadyTime began = ticket->began_;
  for (int tries = 1;; ++tries) {
    auto answer = finish(*ticket);
    if (answer || tries == kTriesMax) return answer;
    // Nothing was computed either when a connection that had been idle has ended unnoticed.
    if (!ticket->may_try_again_ && answer.error().reason != ErrorReason::kVideoGap &&
        !ticket->peer_->may_try_again(*ticket->pending_, answer.error()))
      return answer;
    ticket.reset();
    RunRequest rest = request;
    rest.timeout -= Clock::now() - began;
    TIDELINE_TRY(ticket, begin_run(inputs, rest));
  }
}

}  // namespace tideline
