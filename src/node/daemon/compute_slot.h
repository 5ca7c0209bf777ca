// ComputeSlot: a node's workers, for threads that wait for them. A RunQueue (node/queue) decides who runs, who is given up, and
// who is preempted; a preempted run gives its turn back, and its work is lost. A request that waits beyond its share
// (node/daemon/shares.h) is within it once that has caught up. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "node/daemon/load_meter.h"
#include "node/daemon/shares.h"
#include "node/queue/run_queue.h"

namespace tideline {

class ComputeSlot {
  struct Shared;

 public:
  // REQUIRES: workers >= 1.
  explicit ComputeSlot(int workers = 1) : shared_(std::make_shared<Shared>(workers)) {}
  int workers() const { return shared_->workers; }

  // Holds its workers until it ends or is destroyed.
  class Turn {
   public:
    Turn(Turn&&) = default;
    Turn& operator=(Turn&&) = delete;
    ~Turn();
    // It ended at `now`, at the latest now: for who has just looked at the clock. `is_complete`: with a result. Once.
    void end(SteadyTime now, bool is_complete = true);
    // Cancelled when the run must stop for another request. Nothing: it is never preempted.
    const std::optional<CancelToken>& wanted() const { return wanted_; }
    // If it was not at first, its share has been charged meanwhile.
    bool is_within_share() const { return is_within_share_; }

   private:
    friend class ComputeSlot;
    Turn() = default;
    std::shared_ptr<Shared> shared_;
    std::optional<CancelToken> wanted_;
    queue::RunQueue::Ticket ticket_;
    bool is_within_share_ = true;
    SteadyTime started_;
  };
  // A request that its share did not have room for: which share, and for how much of the engine.
  struct Beyond {
    std::shared_ptr<RateShare> share = nullptr;  // null for a hedge
    double amount = 0;
    std::uint16_t spare_rank = 0;
    RateShare::Precedence precedence = nullptr;
    bool is_guaranteed = false;  // as queue::Standing::kGuaranteed
  };
  // Waits for the turn. kDeadlineExceeded, kCancelled (also for a dropped frame), or kOverloaded when `waiting_max` wait already.
  // An exclusive turn takes all workers. The other arguments set the standing, order and workers of `demand`.
  Result<Turn> acquire(SteadyTime deadline, const CancelToken& cancel, std::size_t waiting_max,
                       const std::optional<Beyond>& beyond = std::nullopt, bool is_exclusive = false, queue::Demand demand = {});
  // The utilisation of all workers together over the last seconds, 0 to 1.
  double load() const;
  // The same over the last few runs, and at least half a second.
  double recent_load() const;
  std::size_t waiting() const;
  // Whether a request would get a worker at once.
  bool is_free() const;

 private:
  class Waiter;
  using Lock = std::unique_lock<std::mutex>;

  // These two release the lock meanwhile.
  // Until the queue has decided, the deadline has passed or the request is cancelled.
  void await(Lock& lock, Waiter& waiter, Turn& turn, SteadyTime deadline, const CancelToken& cancel,
             const std::optional<Beyond>& beyond);
  void preempt(Lock& lock);

  struct Shared {
    explicit Shared(int count) : workers(count), queue(count) {}
    const int workers;
    std::mutex mutex;
    // Guarded by mutex:
    queue::RunQueue queue;
    LoadMeter load, recent_load;
    Millis turn_time{0};                          // a recent mean
    std::map<std::uint64_t, CancelToken> wanted;  // of the turns that may be preempted, by ticket

    // With the mutex.
    void step(SteadyTime now);
  };
  // Shared with turns, which may end after the slot is gone.
  const std::shared_ptr<Shared> shared_;
};

}  // namespace tideline
