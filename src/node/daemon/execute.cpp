// What a node does with a request whose tensors are here; every way of a request through a node passes by.
#include <array>
#include <cstring>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "node/daemon/coding.h"
#include "node/daemon/core.h"
#include "node/daemon/gates.h"
#include "node/daemon/merge_tiles.h"
#include "node/daemon/next_node.h"
#include "node/daemon/request.h"
#include "node/daemon/upstream.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

constexpr Bytes kSmallBytes = 65536;

void add_receipt(const wire::Receipt& receipt, BufferPool& buffers, TensorSet& tensors) {
  const std::array<std::int64_t, 2> numbers{static_cast<std::int64_t>(receipt.number), receipt.is_written ? 1 : 0};
  const auto lent = buffers.take(sizeof(numbers));
  std::memcpy(lent.bytes.data(), numbers.data(), sizeof(numbers));
  tensors.add(wire::Receipt::spec(), lent.bytes, lent.owner);
}

// The first `count` tensors of the set, which has the others from then on.
TensorSet take_first(TensorSet& tensors, std::size_t count) {
  const auto end = static_cast<std::ptrdiff_t>(count);
  TensorSet first;
  first.about.assign(std::make_move_iterator(tensors.about.begin()), std::make_move_iterator(tensors.about.begin() + end));
  first.bytes.assign(tensors.bytes.begin(), tensors.bytes.begin() + end);
  tensors.about.erase(tensors.about.begin(), tensors.about.begin() + end);
  tensors.bytes.erase(tensors.bytes.begin(), tensors.bytes.begin() + end);
  return first;
}

// The answer stays here, or a part of it; what leaves is the rest and the receipt.
Result<TensorSet> keep_answer(const Request& request, const Stage& stage, NodeCore& core, TensorSet answer) {
  TensorSet leaving = take_first(answer, stage.sent_outputs());
  // Who acts on whole answers has nothing to do with a part.
  const bool is_whole = leaving.size() == 0;
  const Caller& caller = request.from()->caller();
  TIDELINE_TRY(const wire::Receipt receipt,
               core.answers->keep(caller.session(), std::move(answer), is_whole, caller.principal().name));
  add_receipt(receipt, core.buffers, leaving);
  return leaving;
}

// In place of each reference what this node has kept of an earlier answer.
Status recall(Request& request, const Stage& stage, NodeCore& core) {
  const wire::SessionId& session = request.from()->caller().session();
  TensorSet& inputs = request.tensors;
  std::vector<std::uint64_t> done;
  for (std::size_t i = inputs.size() - stage.kept_inputs(); i < inputs.size(); ++i) {
    if (inputs.about[i].spec.shape.size() == 2) {
      TIDELINE_TRY(Tensor merged, merge_tiles({&inputs.about[i].spec, inputs.bytes[i]}, *core.answers,
                                              request.from()->caller().principal().name));
      const auto data = std::make_shared<Buffer>(std::move(merged.data));
      inputs.about[i] = {.spec = std::move(merged.spec), .owner = data};
      inputs.bytes[i] = data->span();
      continue;
    }
    std::array<std::int64_t, 3> numbers{};
    const std::string& name = stage.inputs()[i];
    if (inputs.about[i].spec != wire::KeptInput::spec(name))
      return Error{ErrorCode::kInvalidArgument, "a request must identify retained tensors by three numbers"};
    std::memcpy(numbers.data(), inputs.bytes[i].data(), sizeof(numbers));
    const auto number = static_cast<std::uint64_t>(numbers[0]);
    const auto place = static_cast<std::uint64_t>(numbers[1]);
    if (number == 0) {
      inputs.about[i] = {.spec = stage.empty_input(i), .owner = nullptr};
      const auto bytes = byte_size(inputs.about[i].spec.dtype, inputs.about[i].spec.shape);
      if (!bytes || *bytes > 0)
        return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' has a fixed size and cannot be empty", printable(name))};
      inputs.bytes[i] = {};
      continue;
    }
    const auto answer = core.answers->find(session, number);
    if (!answer || place >= answer->size())
      return Error{ErrorCode::kInvalidArgument, "the retained tensors that the request reads have expired; restart the request"};
    inputs.about[i] = answer->about[place];
    inputs.about[i].spec.name = name;
    inputs.bytes[i] = answer->bytes[place];
    if (numbers[2] != 0) done.push_back(number);
  }
  for (const std::uint64_t number : done) core.answers->forget(session, number);
  return {};
}

// What leaves the request's stage. `is_answer`: there and then, whatever would come behind it.
Result<TensorSet> compute(Request& request, Stage& stage, BufferPool& buffers, bool& is_answer) {
  if (stage.gates() == nullptr)
    return stage.compute(request.tensors, request.timing, buffers, request.deadline, request.cancel, request.terms,
                         std::move(request.batched));
  TIDELINE_TRY(StageGates::Outcome outcome, stage.gates()->compute(request.tensors, request.geometry, request.timing, buffers,
                                                                   request.deadline, request.cancel, request.terms));
  request.ending = outcome.ending;
  is_answer = outcome.is_answer;
  if (outcome.cache) request.caches.push_back(*outcome.cache);
  for (FeatureCache::Visit& visit : outcome.visits) request.visits.push_back(std::move(visit));
  std::move(outcome.absent.begin(), outcome.absent.end(), std::back_inserter(request.absent));
  request.asked = std::move(outcome.timings);
  return std::move(outcome.tensors);
}

}  // namespace

void compute_together(std::span<const std::unique_ptr<Request>> requests) {
  guarded("running a batch", [&] {
    std::vector<TensorView> windows;
    SteadyTime deadline = kNoDeadline;
    for (const auto& request : requests) {
      windows.push_back({&request->tensors.about.front().spec, request->tensors.bytes.front()});
      deadline = std::min(deadline, request->deadline);
    }
    wire::StageTiming timing;
    auto rows = requests.front()->stage->compute_batch(windows, timing, deadline, requests.front()->terms);
    for (std::size_t i = 0; rows && i < requests.size(); ++i) {
      requests[i]->batched = std::move((*rows)[i]);
      requests[i]->timing.compute_ns = timing.compute_ns;
      requests[i]->timing.queue_ns = timing.queue_ns;
    }
  });
}

void execute(std::unique_ptr<Request> request, std::uint64_t turn) {
  try {
    NodeCore& core = request->from()->core();
    if (auto over = request->over(Clock::now())) return Request::fail(std::move(request), *over);
    Stage& stage = *request->stage;
    if (stage.takes_video())
      if (const Status opened = request->from()->open_video(*request); !opened)
        return Request::fail(std::move(request), opened.error());
    if (stage.kept_inputs() > 0)
      if (const Status recalled = recall(*request, stage, core); !recalled)
        return Request::fail(std::move(request), recalled.error());
    // Up to here, and again after computing, the requests of a connection keep their order.
    if (turn != 0 && request->from()->may_overlap(*request)) request->from()->allow_next(turn);
    bool is_answer = false;
    auto outputs = compute(*request, stage, core.buffers, is_answer);
    if (turn != 0) request->timing.queue_ns += nanoseconds(request->from()->wait_for_earlier(turn));
    if (!outputs) return Request::fail(std::move(request), outputs.error());
    if (stage.keeps_answer()) {
      outputs = keep_answer(*request, stage, core, std::move(*outputs));
      if (!outputs) return Request::fail(std::move(request), outputs.error());
    }
    // What came in is done with. Freeing takes time that somebody waits for: what is small goes when the answer has left.
    TensorSet inputs = std::exchange(request->tensors, std::move(*outputs));
    if (request->timing.input_bytes > kSmallBytes) inputs = {};
    request->timing.output_bytes = request->tensors.total_bytes();
    if (stage.next() != nullptr && !is_answer) return stage.next()->call(std::move(request));
    // The last one's total is the whole place's, which answer() measures.
    if (!request->timings.empty()) request->timing.total_ns = nanoseconds(Clock::now() - request->fired);
    // A stage that only hands an answer on is no stage to report; what its codecs took is its call's.
    if (stage.computes() || request->timings.empty())
      request->timings.insert(request->timings.begin(), std::move(request->timing));
    else if (stage.fires_on_answer())
      for (wire::StageTiming& call : request->timings) {
        if (call.node != request->timing.node || call.stage != stage.after()) continue;
        call.decode_ns += request->timing.decode_ns;
        call.encode_ns += request->timing.encode_ns;
      }
    // Stages of other nodes, before this one's: the last timing is the whole place's.
    if (request->timings.size() + request->asked.size() < limits::kPlanHopsMax)
      request->timings.insert(request->timings.begin(), std::make_move_iterator(request->asked.begin()),
                              std::make_move_iterator(request->asked.end()));
    Request::answer(std::move(request));
  } catch (const std::exception& error) {
    // The request answers by itself as it goes.
    log(LogLevel::kError, fmt::format("a request failed: {}", error.what()));
  }
}

}  // namespace tideline
