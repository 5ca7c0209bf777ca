// RequestQueue: the requests of a model that wait until its RouteForecast lets them start. None waits so long that it could no
// longer be on time. A request waits on its own thread. Thread-safe.
//
//   TIDELINE_TRY(const auto slot, queue.enter());
//   slot->outcome = RouteForecast::Outcome::kResult;
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>

#include "control/serve/route_forecast.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::serve {

class RequestQueue {
 public:
  // The right to run, until it is destroyed. It must not outlive the queue.
  class Slot {
   public:
    explicit Slot(RequestQueue& queue) : queue_(queue) {}
    ~Slot();
    Slot(const Slot&) = delete;
    Slot& operator=(const Slot&) = delete;

    RouteForecast::Outcome outcome = RouteForecast::Outcome::kUnmeasured;
    Millis busy{0};  // as in RouteForecast::end()

   private:
    friend class RequestQueue;
    RequestQueue& queue_;
    std::optional<RouteForecast::RunId> run_;
  };
  struct Load {
    std::size_t running = 0;
    std::size_t waiting = 0;
  };

  // `time_limit`: of a request, from enter() to its result. `nodes_shed`: it is also the timeout, so nodes give up late requests
  // by themselves.
  RequestQueue(Load limits, Millis time_limit, bool nodes_shed = false);

  // As RouteForecast::expect().
  void expect(Millis latency, Millis period);
  // The error with which enter() would fail at once.
  Status check_room();
  // kOverloaded at once when the queue is full; kDeadlineExceeded as soon as the request can no longer be on time.
  Result<std::unique_ptr<Slot>> enter();
  Load load() const;
  // As RouteForecast::latency().
  Millis latency() const;

 private:
  struct Waiter {
    Slot& slot;
    Millis arrived{0};
    Condition woken;
    bool is_late = false;
  };
  bool has_room(Millis now) const TIDELINE_REQUIRES(mutex_);
  Status refusal(Millis now) TIDELINE_REQUIRES(mutex_);
  void refuse_after(Millis now, Millis wait) TIDELINE_REQUIRES(mutex_);
  // Refuses the waiters that are too late, and starts those that have room.
  void advance(Millis now) TIDELINE_REQUIRES(mutex_);

  const std::size_t waiting_max_;
  const bool nodes_shed_;
  mutable Mutex mutex_;
  RouteForecast forecast_ TIDELINE_GUARDED_BY(mutex_);
  std::deque<Waiter*> waiting_ TIDELINE_GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace tideline::serve
