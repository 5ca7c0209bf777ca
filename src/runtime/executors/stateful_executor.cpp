#include "runtime/executors/stateful_executor.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/load/signal_input.h"

namespace tideline {
namespace {

// Of a source beside its tensors, roughly.
constexpr Bytes kStreamEntryBytes = 512;

std::size_t streams_within(const std::vector<StateSlot>& slots, Bytes bytes_max) {
  Bytes bytes = kStreamEntryBytes;
  for (const StateSlot& slot : slots) bytes += slot.initial.data.size();
  return std::max<std::size_t>(1, bytes_max / bytes);
}

// It would make every later result NaN. Infinities stay: a running maximum starts with one.
bool holds_nan(const Tensor& tensor) {
  if (tensor.spec.dtype != DType::kFloat32) return false;
  for (std::size_t at = 0; at + sizeof(float) <= tensor.data.size(); at += sizeof(float)) {
    float value = 0;
    std::memcpy(&value, tensor.data.data() + at, sizeof value);
    if (std::isnan(value)) return true;
  }
  return false;
}

}  // namespace

std::vector<StateSlot> state_slots(const std::vector<Tensor>& inputs, const std::vector<std::uint32_t>& positions) {
  std::vector<StateSlot> slots;
  for (const std::uint32_t position : positions) {
    Buffer data = Buffer::copy_of(inputs[position].data.span());
    slots.push_back({position, Tensor{inputs[position].spec, std::move(data)}});
  }
  return slots;
}

std::vector<std::uint32_t> state_positions(const LoadedModel& loaded) {
  std::vector<std::uint32_t> positions;
  for (const StateLink& link : state_links(loaded.chain)) positions.push_back(static_cast<std::uint32_t>(link.input));
  return positions;
}

std::vector<StateSlot> state_slots(const LoadedModel& loaded) { return state_slots(loaded.sample, state_positions(loaded)); }

class StatefulExecutor::Turn final : public Executor::Pending {
 public:
  Turn(StatefulExecutor& owner, InferRequest request) : owner_(owner), request_(std::move(request)) {
    const std::lock_guard lock(owner_.states_->mutex_);
    stream_ = &owner_.states_->streams_[request_.frame.source];
    stream_->used = ++owner_.states_->started_;
    if (owner_.states_->streams_.size() > owner_.streams_max_) owner_.evict_idle();
    position_ = stream_->turns.insert(stream_->turns.end(), this);
    was_first_ = stream_->turns.size() == 1;
  }
  ~Turn() override { end(); }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  // Otherwise wait() sends it, so that other sources are not held up.
  Status send_if_first() { return was_first_ ? send() : Status(); }

  Result<InferResponse> wait() override {
    Result<InferResponse> response = run();
    end();
    return response;
  }

 private:
  Result<InferResponse> run() {
    Millis waited{0};
    if (!sent_) {
      std::unique_lock lock(owner_.states_->mutex_);
      if (!owner_.states_->turn_ended_.wait(lock, request_.cancel.source().get_token(),
                                            [&] { return stream_->turns.front() == this; }))
        return Error{ErrorCode::kCancelled, "interrupted"};
      lock.unlock();
      waited = std::chrono::steady_clock::now() - began_;
      TIDELINE_CHECK_OK(send());
    }
    TIDELINE_TRY(InferResponse response, sent_->wait());
    TIDELINE_CHECK_OK(keep_state(response.outputs));
    response.latency += waited;
    return response;
  }

  Status send() {
    if (!continues(request_.frame, stream_->sequence)) stream_->state.clear();
    const std::vector<Tensor>& given = *request_.inputs;
    std::vector<const Tensor*> values;
    for (const Tensor& value : given) values.push_back(&value);
    for (std::size_t i = 0; i < owner_.slots_.size(); ++i) {
      const StateSlot& slot = owner_.slots_[i];
      if (slot.input >= given.size()) return Error{ErrorCode::kInvalidArgument, "the request lacks a state input"};
      values[slot.input] = stream_->state.empty() ? &slot.initial : &stream_->state[i];
    }
    std::vector<Tensor> inputs;
    for (const Tensor* value : values) {
      Buffer data = Buffer::copy_of(value->data.span());
      inputs.push_back({value->spec, std::move(data)});
    }
    InferRequest complete = request_;
    complete.inputs = share_inputs(std::move(inputs));
    TIDELINE_TRY(sent_, owner_.inner_->start(complete));
    return {};
  }

  Status keep_state(std::vector<Tensor>& outputs) {
    const std::vector<StateSlot>& slots = owner_.slots_;
    if (outputs.size() < slots.size()) return Error{ErrorCode::kCorrupt, "the result lacks the model's state"};
    const auto first = outputs.end() - static_cast<std::ptrdiff_t>(slots.size());
    std::vector<Tensor> state(std::make_move_iterator(first), std::make_move_iterator(outputs.end()));
    outputs.erase(first, outputs.end());
    for (std::size_t i = 0; i < slots.size(); ++i) {
      const TensorSpec& wanted = slots[i].initial.spec;
      if (state[i].spec.dtype != wanted.dtype || state[i].spec.shape != wanted.shape)
        return Error{ErrorCode::kUnsupported,
                     fmt::format("the state output '{}' is {}, but its input is {}: state must keep its shape",
                                 printable(state[i].spec.name), describe(state[i].spec), describe(wanted))};
      state[i].spec.name = wanted.name;
    }
    if (std::ranges::any_of(state, holds_nan)) state.clear();
    stream_->state = std::move(state);
    stream_->sequence = request_.frame.sequence;
    return {};
  }

  void end() {
    sent_.reset();
    if (stream_ == nullptr) return;
    const std::lock_guard lock(owner_.states_->mutex_);
    std::exchange(stream_, nullptr)->turns.erase(position_);
    owner_.states_->turn_ended_.notify_all();
  }

  StatefulExecutor& owner_;
  const InferRequest request_;
  const SteadyTime began_ = std::chrono::steady_clock::now();
  Stream* stream_ = nullptr;  // null after its turn
  std::list<const Pending*>::iterator position_;
  bool was_first_ = false;
  std::unique_ptr<Pending> sent_;
};

StatefulExecutor::StatefulExecutor(std::shared_ptr<Executor> inner, std::vector<StateSlot> slots, Bytes bytes_max,
                                   std::shared_ptr<RecurrentStates> states)
    : inner_(std::move(inner)),
      slots_(std::move(slots)),
      streams_max_(streams_within(slots_, bytes_max)),
      states_(states ? std::move(states) : std::make_shared<RecurrentStates>()) {}

Result<std::unique_ptr<Executor::Pending>> StatefulExecutor::start(const InferRequest& request) {
  auto turn = std::make_unique<Turn>(*this, request);
  TIDELINE_CHECK_OK(turn->send_if_first());
  return std::unique_ptr<Pending>(std::move(turn));
}

// An eighth at once, so that the scan is rare.
void StatefulExecutor::evict_idle() {
  std::vector<std::uint64_t> uses;
  for (const auto& [source, stream] : states_->streams_)
    if (stream.turns.empty() && stream.used != states_->started_) uses.push_back(stream.used);
  if (uses.empty()) return;
  const auto newest = uses.begin() + static_cast<std::ptrdiff_t>(uses.size() / 8);
  std::ranges::nth_element(uses, newest);
  std::erase_if(states_->streams_, [&](const auto& entry) { return entry.second.turns.empty() && entry.second.used <= *newest; });
}

}  // namespace tideline
