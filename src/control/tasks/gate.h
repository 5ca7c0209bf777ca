// Gate: the requests of a source that come by themselves, and not by its clock. Who closes it and waits knows that none is under
// way any more. Thread-safe.
//
//   if (const auto pass = gate->enter()) answer(pass->request());   // leaves when the pass goes
#pragma once

#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>

#include "runtime/pipeline/stream.h"

namespace tideline::fleet {

class Gate : public std::enable_shared_from_this<Gate> {
 public:
  // `closes`: by itself, then; nothing: only close() does. `most`: requests under way at once.
  Gate(std::optional<SteadyTime> closes, std::uint32_t most) : closes_(closes), most_(most) {}

  class Pass {
   public:
    Pass(std::shared_ptr<Gate> gate, StreamFrame request, bool is_one_too_many)
        : gate_(std::move(gate)), request_(request), is_one_too_many_(is_one_too_many) {}
    Pass(Pass&&) = default;
    Pass& operator=(Pass&&) = delete;
    ~Pass() {
      if (gate_) gate_->leave();
    }
    const StreamFrame& request() const { return request_; }
    // As many as may be are under way: it is to be refused.
    bool is_one_too_many() const { return is_one_too_many_; }

   private:
    std::shared_ptr<Gate> gate_;
    StreamFrame request_;
    bool is_one_too_many_;
  };
  // Nothing: it is closed.
  std::optional<Pass> enter();
  void close();
  // Until it is closed, and nothing is under way.
  void wait();

 private:
  void leave();
  bool is_closed(SteadyTime now) const { return is_closed_ || (closes_ && now >= *closes_); }

  const std::optional<SteadyTime> closes_;
  const std::uint32_t most_;
  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  bool is_closed_ = false;
  std::uint32_t under_way_ = 0;
  std::uint64_t requests_ = 0;
};

}  // namespace tideline::fleet
