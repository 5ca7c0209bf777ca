// ComputeSlot: a node's workers, and the queue in front of them. Of the requests that wait, those within their share go before
// the others (node/daemon/shares.h), then the one with the earliest deadline; of equal ones, which requests without a deadline
// are, the one that came first. A run within its share is never preempted. One beyond it is when a request within its share finds
// no free worker: it then gives its turn back, and its work is lost. A request that waits beyond its share is within it once that
// has caught up. Hedges are beyond any share for good, and wait behind all others, by rank. A hedge is preempted for any
// request that stands before it. Thread-safe.
#pragma once

#include <compare>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "node/daemon/load_meter.h"
#include "node/daemon/shares.h"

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
    explicit Turn(std::shared_ptr<Shared> shared) : shared_(std::move(shared)) {}
    Turn(Turn&&) = default;
    Turn& operator=(Turn&&) = delete;
    ~Turn();
    // It ended at `now`, at the latest now: for who has just looked at the clock. Once.
    void end(SteadyTime now);
    // Cancelled when somebody within their share wants the engine; only of turns beyond theirs. The run ends then.
    // Nothing: the turn is within its share, which has been asked for it if it was not at first.
    const std::optional<CancelToken>& wanted() const { return wanted_; }

   private:
    friend class ComputeSlot;
    std::shared_ptr<Shared> shared_;
    std::optional<CancelToken> wanted_;
    std::uint64_t number_ = 0;
    int workers_ = 1;
  };
  // Where a request stands among those that wait: the least goes first.
  struct QueuePosition {
    bool beyond_share = false;
    std::uint32_t spare_order = 0;  // above 0 for a hedge; less for a higher rank
    SteadyTime deadline;
    std::uint64_t ticket = 0;
    int workers = 1;  // that it needs
    auto operator<=>(const QueuePosition&) const = default;
  };
  // A request that its share did not have room for: which share, and for how much of the engine.
  struct Beyond {
    std::shared_ptr<RateShare> share = nullptr;  // null for a hedge
    double amount = 0;
    std::uint16_t spare_rank = 0;
    RateShare::Precedence precedence = nullptr;
  };
  // Waits for the turn. kDeadlineExceeded, kCancelled, or kOverloaded when `waiting_max` wait already. An exclusive turn
  // takes all workers.
  Result<Turn> acquire(SteadyTime deadline, const CancelToken& cancel, std::size_t waiting_max,
                       const std::optional<Beyond>& beyond = std::nullopt, bool is_exclusive = false);
  // The utilisation of all workers together over the last seconds, 0 to 1.
  double load() const;
  std::size_t waiting() const;
  // Whether a request would get a worker at once.
  bool is_free() const;

 private:
  // Both with the mutex.
  static Turn give(const std::shared_ptr<Shared>& shared, const QueuePosition& position);
  // The runs that must stop for waiting requests: the lowest ranks first, then the newest, which lose least.
  static std::vector<CancelToken> choose_preempted(Shared& shared);

  struct Preemptible {
    CancelToken wanted;
    int workers = 1;
    std::uint32_t spare_order = 0;
    bool is_preempted = false;
  };
  struct Shared {
    explicit Shared(int count) : workers(count), free(count) {}
    const int workers;
    std::mutex mutex;
    // Guarded by mutex:
    int free;
    LoadMeter load;
    std::map<std::uint64_t, Preemptible> preemptible;  // the turns beyond their share, by number
    std::uint64_t next_ticket = 0;
    // Each request has its own condition: waking all would make every turn cost more as the queue grows.
    std::map<QueuePosition, std::condition_variable*> waiting;

    // With the mutex.
    void wake_first() const {
      if (!waiting.empty() && free >= waiting.begin()->first.workers) waiting.begin()->second->notify_one();
    }
  };
  // Shared with cancellation callbacks, which may fire after the slot is gone.
  const std::shared_ptr<Shared> shared_;
};

}  // namespace tideline
