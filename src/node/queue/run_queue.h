// RunQueue: the requests that wait for a node's workers or run on them, and the accounts that triage needs
// (docs/internals/node-queue.md). A state machine without clock or thread: ComputeSlot runs it on a node, and the simulations on
// a virtual clock. Only add() allocates. Not thread-safe.
//
//   const RunQueue::Ticket ticket = queue.add(now, demand, waiter);
//   queue.step(now);   // after every change; it calls the waiters
//   queue.remove(now, ticket, true);
#pragma once

#include <array>
#include <atomic>
#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <unordered_map>
#include <vector>

#include "node/queue/triage.h"

namespace tideline::queue {

struct Demand {
  Job job = {};                          // The queue fills in the arrival, run time, tenant, uses and successor.
  const RecentTimes* times = nullptr;    // of such runs. It must outlive the wait; null: they are unknown.
  SteadyTime order = SteadyTime::max();  // Without overload, the earliest of a tier goes first.
  int workers = 1;
  std::uint64_t fleet = 0;                     // 0: none. A task stays in the first one that it names.
  std::weak_ptr<const void> reservation = {};  // It counts for the task's fleet while it exists.
  double share = 1;                            // in workers: that reservation, or else the unreserved capacity
  // It has a successor once that counter exceeds its number. The counter must outlive its wait; null: it has none.
  const std::atomic<std::uint64_t>* connection_requests = nullptr;
  std::uint64_t number = 0;
  std::uint64_t caller = 0;  // Outside fleets, unreserved capacity is divided by this, and then by task.
};

// Learns what becomes of a waiting request. Its functions must not throw, or call the queue.
class Waiter {
 public:
  virtual ~Waiter() = default;
  virtual void start(bool is_preemptible) = 0;
  // The queue has forgotten it.
  virtual void shed() = 0;
};

class RunQueue {
 public:
  struct Ticket {
    std::size_t tier = 0;
    SteadyTime order = {};
    std::uint64_t number = 0;
    auto operator<=>(const Ticket&) const = default;
  };

  // REQUIRES: workers >= 1.
  explicit RunQueue(int workers);

  Ticket add(SteadyTime now, Demand demand, Waiter& waiter);
  // The share of a waiting request has caught up. Only the tier of its ticket changes.
  Ticket promote(const Ticket& ticket);
  // Whether a less served caller waits for the unreserved share too, and so should be promoted before this waiting request.
  bool is_behind_another_caller(SteadyTime now, const Ticket& ticket) const;
  // Does nothing for a request that was shed. `is_complete`: its run has given a result.
  void remove(SteadyTime now, const Ticket& ticket, bool is_complete);
  // Gives the free workers away.
  void step(SteadyTime now);
  // The next run that must stop for a waiting request: the weakest claim first, then the newest, which loses least. Each is
  // returned once, and keeps its workers until it is removed.
  std::optional<Ticket> take_preempted(SteadyTime now);
  bool is_preempted(const Ticket& ticket) const { return preempted_.contains(ticket); }

  int free_workers() const { return free_; }
  std::size_t waiting() const { return waiting_.size(); }
  std::size_t waiting_in_first_tier() const;

 private:
  // Worker time per second, as an average that forgets.
  class Meter {
   public:
    explicit Meter(Millis memory) : memory_(memory) {}
    double at(SteadyTime now) const;
    void add(SteadyTime now, Nanos time);

   private:
    Millis memory_;
    double value_ = 0;
    SteadyTime at_;
  };
  struct Tenant {
    Meter used;
    double reserved = 0;
    std::size_t tasks = 0;
  };
  struct Task {
    Meter used;
    SteadyTime completed_at;
    SteadyTime ran_at = {};  // when its last run ended, with or without a result
    SteadyTime seen_at = {};
    std::uint64_t fleet = 0;
    std::optional<std::uint64_t> tenant = {};
    std::weak_ptr<const void> reservation = {};
    double reserved = 0;
    std::size_t requests = 0;  // that wait or run
    std::uint64_t misses = 0;  // since its last result on time
  };
  struct CallerUse {
    Meter used;
    SteadyTime seen_at = {};
  };
  struct Entry {
    Demand demand;
    Task* task = nullptr;
    Waiter* waiter = nullptr;
    Nanos estimate{0};  // by its segment's own runs
    SteadyTime started = {};
    bool is_preemptible = false;
  };
  using Entries = std::map<Ticket, Entry>;

  Task& account_of(SteadyTime now, const Demand& demand);
  void leave_tenant(Task& task);
  void forget_idle_accounts(SteadyTime now);
  Job job_of(SteadyTime now, const Entry& entry) const;
  void start(SteadyTime now, Entries::iterator waiting);
  void note_speed(SteadyTime now, const Entry& completed);
  void count_miss(SteadyTime now, const Entry& entry);
  bool is_awaited(SteadyTime now, const Entry& run) const;

  const int workers_;
  int free_;
  int stopping_ = 0;  // the workers of preempted runs
  std::uint64_t last_number_ = 0;
  Entries waiting_, running_, preempted_;
  std::unordered_map<std::uint64_t, Task> tasks_;
  std::unordered_map<std::uint64_t, Tenant> tenants_;
  std::unordered_map<std::uint64_t, CallerUse> callers_;  // of tenant 0
  std::array<Meter, kTiers> lost_;
  SteadyTime drained_at_;  // No request of the first tier was waiting then.
  SteadyTime swept_at_;
  // The latest run that took far less than its estimate, and the least such ratio of the same recovery.
  SteadyTime recovered_at_;
  double recovery_ratio_ = 1;
  std::vector<Job> jobs_;  // of the present decision
};

}  // namespace tideline::queue
