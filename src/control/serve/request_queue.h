// RequestQueue: bounds the requests of a model that run at once, and those that wait. First in, first out. A request waits on its
// own thread. Thread-safe.
//
//   TIDELINE_TRY(const RequestQueue::Slot slot, queue.enter(deadline));
#pragma once

#include <cstddef>
#include <deque>
#include <memory>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::serve {

class RequestQueue {
  struct Leave {
    void operator()(RequestQueue* queue) const noexcept { queue->leave(); }
  };

 public:
  // The right to run, until it is destroyed. It must not outlive the queue.
  using Slot = std::unique_ptr<RequestQueue, Leave>;
  struct Load {
    std::size_t running = 0;
    std::size_t waiting = 0;
  };

  explicit RequestQueue(Load limits) : limits_(limits) {}

  // kOverloaded at once when the queue is full; kDeadlineExceeded when no slot becomes free in time.
  Result<Slot> enter(SteadyTime deadline);
  Load load() const;

 private:
  struct Waiter {
    Condition woken;
    bool has_slot = false;
  };
  void leave() noexcept;

  const Load limits_;
  mutable Mutex mutex_;
  std::size_t running_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::deque<Waiter*> waiting_ TIDELINE_GUARDED_BY(mutex_);  // empty unless all slots are taken
};

}  // namespace tideline::serve
