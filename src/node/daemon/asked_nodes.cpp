#include "node/daemon/asked_nodes.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "net/client/absent.h"
#include "node/daemon/coding.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::size_t kReceiptNumbers = 2;

Error ill_fitting(const std::string& name) {
  return {ErrorCode::kInvalidArgument, fmt::format("the nodes' results for '{}' are incompatible", printable(name))};
}

// The last dimension grows; there is one row.
Status append(TensorSpec& whole, const TensorSpec& part) {
  const bool is_row = !part.shape.empty() && whole.shape.size() == part.shape.size() && whole.dtype == part.dtype &&
                      std::all_of(part.shape.begin(), part.shape.end() - 1, [](std::int64_t size) { return size == 1; }) &&
                      std::all_of(whole.shape.begin(), whole.shape.end() - 1, [](std::int64_t size) { return size == 1; });
  if (!is_row) return ill_fitting(part.name);
  whole.shape.back() += part.shape.back();
  return {};
}

std::uint64_t microseconds_until(SteadyTime until) {
  const auto left = std::chrono::ceil<std::chrono::microseconds>(until - Clock::now()).count();
  return static_cast<std::uint64_t>(std::max<std::int64_t>(1, left));
}

}  // namespace

Result<std::unique_ptr<AskedNodes>> AskedNodes::make(const wire::StageAsk& told, const Place& place, bool has_exit) {
  std::unique_ptr<AskedNodes> nodes(new AskedNodes(told, place));
  if (place.asked > limits::kNodeAskedMax)
    return Error{ErrorCode::kOverloaded,
                 fmt::format("this node is already querying {} nodes at once", place.asked - told.branches.size())};
  TIDELINE_CHECK_OK(nodes->lay_out());
  std::vector<std::string> names;
  for (const wire::StageAsk::Branch& branch : told.branches) names.push_back(branch.node);
  const MutexLock lock(nodes->mutex_);
  nodes->fork_ = std::make_unique<Fork<Said>>(std::move(names), has_exit);
  return nodes;
}

Status AskedNodes::lay_out() {
  Bytes all = 0;
  for (std::size_t b = 0; b < told_.branches.size(); ++b) {
    const std::vector<TensorSpec>& answers = told_.branches[b].answers;
    for (std::size_t a = 0; a < answers.size(); ++a) {
      TIDELINE_TRY(const Bytes bytes, byte_size(answers[a].dtype, answers[a].shape));
      all += bytes;
      if (all > place_.bytes_max)
        return Error{ErrorCode::kOverloaded,
                     fmt::format("the nodes' combined results exceed the limit of {}", format_bytes(place_.bytes_max))};
      const auto known =
          std::find_if(made_.begin(), made_.end(), [&](const Made& made) { return made.spec.name == answers[a].name; });
      if (known == made_.end()) {
        made_.push_back({answers[a], {{b, a, bytes}}});
        continue;
      }
      TIDELINE_CHECK_OK(append(known->spec, answers[a]));
      known->parts.push_back({b, a, bytes});
    }
  }
  const auto is_present = [&](const Made& made) { return made.spec.name == told_.present.name; };
  if (std::any_of(made_.begin(), made_.end(), is_present)) return ill_fitting(told_.present.name);
  return {};
}

std::vector<std::string> AskedNodes::names() const {
  std::vector<std::string> names;
  for (const Made& made : made_) names.push_back(made.spec.name);
  if (!told_.present.name.empty()) names.push_back(told_.present.name);
  return names;
}

std::shared_ptr<const TensorSet> AskedNodes::sent_to(std::size_t branch, const TensorSet& there) const {
  auto sent = std::make_shared<TensorSet>();
  for (const std::uint16_t position : told_.branches[branch].sends) {
    sent->about.push_back(there.about[position]);
    sent->bytes.push_back(there.bytes[position]);
  }
  if (sent->bytes.front().empty()) return nullptr;
  if (told_.what != wire::StageAsk::What::kFetch) return sent;
  std::int64_t number = 0;
  if (sent->bytes.front().size() == kReceiptNumbers * sizeof(number))
    std::memcpy(&number, sent->bytes.front().data(), sizeof(number));
  return number == 0 ? nullptr : sent;
}

Result<AskedNodes::Outcome> AskedNodes::ask(TensorSet there, BufferPool& buffers, SteadyTime deadline, const CancelToken& cancel,
                                            std::vector<wire::Absent>& absent) {
  SteadyTime until = deadline;
  if (told_.patience_ms > 0) until = std::min(until, deadline_in(std::chrono::milliseconds(told_.patience_ms)));
  std::vector<Fork<Said>::Call> calls(told_.branches.size());
  std::vector<bool> is_asked(calls.size());
  std::vector<std::shared_ptr<const TensorSet>> sent;
  for (std::size_t i = 0; i < calls.size(); ++i) sent.push_back(sent_to(i, there));
  if (!told_.codec.is_raw()) {
    TIDELINE_CHECK_OK(encode_tensors(told_.codec, buffers, there));
    for (std::size_t i = 0; i < calls.size(); ++i)
      if (sent[i]) sent[i] = sent_to(i, there);
  }
  for (std::size_t i = 0; i < calls.size(); ++i) {
    is_asked[i] = sent[i] != nullptr;
    if (!is_asked[i]) continue;
    calls[i] = [this, i, until, what = std::move(sent[i])](const CancelToken& given_up) {
      return call(i, *what, until, given_up);
    };
  }
  std::vector<Result<Said>> said;
  {
    const MutexLock lock(mutex_);
    said = fork_->join(std::move(calls), until, cancel);
  }
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request"};
  std::vector<wire::Absent> missing;
  for (std::size_t i = 0; i < said.size(); ++i)
    if (is_asked[i] && !said[i]) missing.push_back(absent_node(told_.branches[i].node, said[i].error()));
  absent.insert(absent.end(), missing.begin(), missing.end());
  if (missing.empty() && std::count(is_asked.begin(), is_asked.end(), true) == 0)
    return Error{ErrorCode::kInvalidArgument, "the request has no input for any of its target nodes"};
  if (std::none_of(said.begin(), said.end(), [](const Result<Said>& one) { return one.has_value(); }))
    return nobody_answers(missing);
  return join(said, buffers);
}

Result<AskedNodes::Said> AskedNodes::call(std::size_t branch, const TensorSet& sent, SteadyTime until,
                                          const CancelToken& cancel) {
  const wire::StageAsk::Branch& told = told_.branches[branch];
  Branch& own = branches_[branch];
  if (!own.next) {
    TIDELINE_TRY(own.next, place_.reach(told.node, told.address));
  }
  TIDELINE_TRY(const std::shared_ptr<Peer> peer, own.next->connected(until));
  if (told_.what == wire::StageAsk::What::kFetch) {
    std::uint64_t number = 0;
    std::memcpy(&number, sent.bytes.front().data(), sizeof(number));
    Said said;
    TIDELINE_TRY(said.tensors, peer->answer(number, {until, cancel}));
    const auto is_awaited = [](const Tensor& tensor, const TensorSpec& spec) {
      return tensor.spec.dtype == spec.dtype && tensor.spec.shape == spec.shape;
    };
    if (!std::equal(said.tensors.begin(), said.tensors.end(), told.answers.begin(), told.answers.end(), is_awaited))
      return Error{ErrorCode::kCorrupt, "the result that it stored does not match the plan"};
    return said;
  }
  for (bool is_again = false;; is_again = true) {
    if (!told.program.empty() && (is_again || own.has_program.lock() != peer)) {
      TIDELINE_TRY(wire::InstallProgram program, wire::decode<wire::InstallProgram>(told.program, 0));
      program.epoch = place_.epoch;
      // Stages of earlier plans.
      if (place_.epoch > 0) (void)peer->uninstall(place_.epoch - 1, {until, cancel});
      TIDELINE_CHECK_OK(peer->install(program, {until, cancel}));
      own.has_program = peer;
    }
    Result<Said> said = run(branch, *peer, sent, until, cancel);
    if (said || is_again || told.program.empty() || said.error().code != ErrorCode::kNotFound) return said;
  }
}

Result<AskedNodes::Said> AskedNodes::run(std::size_t branch, Peer& peer, const TensorSet& sent, SteadyTime until,
                                         const CancelToken& cancel) const {
  const wire::StageAsk::Branch& told = told_.branches[branch];
  wire::Run run{.epoch = place_.epoch, .stage = told.stage, .deadline_us = microseconds_until(until), .tensors = {}};
  TIDELINE_TRY(run.tensors, announce(sent));
  Said said;
  Bytes bytes = 0;
  const auto buffer_for = [&](std::size_t position, const wire::WireTensor& tensor) -> Result<std::span<std::byte>> {
    bytes += tensor.bytes;
    const bool is_awaited = is_answer() || (position < told.answers.size() && tensor.dtype == told.answers[position].dtype &&
                                            tensor.shape == told.answers[position].shape);
    if (tensor.index != position || position != said.tensors.size() || !is_awaited || bytes > place_.bytes_max ||
        tensor.encoding != wire::Encoding::kRaw)
      return Error{ErrorCode::kCorrupt, "its result does not match the plan"};
    Buffer buffer(tensor.bytes);
    said.tensors.push_back({{"", tensor.dtype, tensor.shape}, std::move(buffer)});
    return said.tensors.back().data.span();
  };
  TIDELINE_TRY(wire::RunResult result, peer.run(run, sent.bytes, buffer_for, until, cancel, nullptr));
  if (result.ending > told_.endings || (!is_answer() && said.tensors.size() != told.answers.size()))
    return Error{ErrorCode::kCorrupt, "its result does not match the plan"};
  said.ending = result.ending;
  said.timings = std::move(result.stages);
  return said;
}

AskedNodes::Outcome AskedNodes::join(std::vector<Result<Said>>& said, BufferPool& buffers) const {
  Outcome outcome;
  const auto add = [&](const TensorSpec& spec, Tensor tensor) {
    const auto owner = std::make_shared<Tensor>(std::move(tensor));
    outcome.tensors.add(spec, owner->data.span(), owner);
  };
  if (is_answer()) {
    outcome.ending = said.front()->ending;
    for (Tensor& tensor : said.front()->tensors) {
      const TensorSpec spec = tensor.spec;
      add(spec, std::move(tensor));
    }
  }
  for (const Made& made : made_) {
    const Made::Part& first = made.parts.front();
    if (made.parts.size() == 1 && said[first.branch]) {
      add(made.spec, std::move(said[first.branch]->tensors[first.answer]));
      continue;
    }
    Bytes bytes = 0;
    for (const Made::Part& part : made.parts) bytes += part.bytes;
    auto lent = buffers.take(bytes);
    std::byte* to = lent.bytes.data();
    for (const Made::Part& part : made.parts) {
      if (said[part.branch])
        std::memcpy(to, said[part.branch]->tensors[part.answer].data.data(), part.bytes);
      else
        std::memset(to, 0, part.bytes);
      to += part.bytes;
    }
    outcome.tensors.add(made.spec, lent.bytes, std::move(lent.owner));
  }
  if (!told_.present.name.empty()) {
    std::vector<float> present;
    for (const Result<Said>& one : said) present.push_back(one ? 1.0F : 0.0F);
    add(told_.present, {told_.present, Buffer::copy_of(std::as_bytes(std::span(present)))});
  }
  for (Result<Said>& one : said)
    if (one) std::move(one->timings.begin(), one->timings.end(), std::back_inserter(outcome.timings));
  return outcome;
}

}  // namespace tideline
