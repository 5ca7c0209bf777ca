// StatefulExecutor: recurrent state in front of any executor (docs/guides/sound.md#recurrent-state). The state outputs of a
// request become the state inputs of the next request from the same FrameInfo::source, and are removed from the response.
//
// The state lives here and travels with each request, so it survives whatever happens behind this executor: another plan, a
// retry, another node. Requests of one source run one after the other, in the order of start(); a request's timeout begins with
// its turn. Thread-safe.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "runtime/executors/executor.h"

namespace tideline {

struct LoadedModel;

// One state tensor. The outputs are the last ones of a response, in the order of these entries.
struct StateSlot {
  std::size_t input = 0;  // among a request's inputs, where it replaces whatever is there
  Tensor initial;
};
// Empty for a model without state.
std::vector<StateSlot> state_slots(const LoadedModel& loaded);
// The same for a node, which has no model: the positions of the state among the inputs, and the slots of those.
std::vector<std::uint32_t> state_positions(const LoadedModel& loaded);
std::vector<StateSlot> state_slots(const std::vector<Tensor>& inputs, const std::vector<std::uint32_t>& positions);

// Whether nothing is missing between the frame with sequence `previous` and this one. Frames that are no windows always continue.
inline bool continues(const FrameInfo& frame, std::uint64_t previous) {
  return !frame.follows_gap && (frame.sequence == 0 || frame.sequence == previous + 1);
}

// Of all sources together. Beyond it, the sources that have been idle longest lose their state.
inline constexpr Bytes kStateBytesMax = 256 << 20;

// The state of each source. One executor after another may use it.
class RecurrentStates {
  friend class StatefulExecutor;

  struct Stream {
    std::list<const Executor::Pending*> turns = {};  // the first one runs, and alone uses the next two members
    std::vector<Tensor> state = {};                  // empty: the initial one
    std::uint64_t sequence = 0;                      // of the frame that made it
    std::uint64_t used = 0;                          // the value of started_ at its latest request
  };
  std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any turn_ended_;
  std::map<std::string, Stream> streams_;
  std::uint64_t started_ = 0;
};

class StatefulExecutor final : public Executor {
 public:
  // `states`: of an earlier executor with the same slots. REQUIRES: at least one slot.
  StatefulExecutor(std::shared_ptr<Executor> inner, std::vector<StateSlot> slots, Bytes bytes_max = kStateBytesMax,
                   std::shared_ptr<RecurrentStates> states = nullptr);

  // The state is reset when a frame does not continue the last successful one, and when the model has put a NaN into it.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  std::uint32_t max_in_flight() const override { return inner_->max_in_flight(); }

 private:
  class Turn;
  using Stream = RecurrentStates::Stream;

  // REQUIRES: the states' mutex is held.
  void evict_idle();

  const std::shared_ptr<Executor> inner_;
  const std::vector<StateSlot> slots_;
  const std::size_t streams_max_;
  const std::shared_ptr<RecurrentStates> states_;
};

}  // namespace tideline
