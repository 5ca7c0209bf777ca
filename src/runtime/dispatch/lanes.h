// The resources that take frames from the dispatcher when they have room (docs/internals/dispatch.md#lanes). Pure; not
// thread-safe.
#pragma once

#include <cstdint>
#include <map>

#include "core/base/units.h"

namespace tideline::dispatch {

// One frame on one route. Later attempts have higher ids.
using AttemptId = std::uint64_t;

// A link and the node behind it. It bounds the work in flight, wherever that is queued, to what the link has recently delivered
// within a route's latency and an allowance for queueing. Only the times of results are known of it.
class LinkLane {
 public:
  struct Work {
    Millis time{0};         // RouteTerms::link_time
    Millis latency{0};      // without a queue
    bool is_spare = false;  // the node behind the link may starve it, which says nothing about the wait of other work
    bool is_guaranteed = false;
    std::int64_t priority = 0;
    Millis deadline = Millis::max();  // its task's
  };

  // The queue that a user of the lane tolerates. The least one counts.
  void set_allowance(std::uint64_t user, Millis allowance);
  void remove_user(std::uint64_t user);

  bool is_idle() const { return claims_.empty(); }
  // An attempt has exceeded its latency and the allowance.
  bool is_stalled(Millis now) const;
  // An attempt has taken longer than its whole deadline in the last minute, or there was a loss.
  bool has_been_late(Millis now) const;
  // A node's queue has dropped a frame, which it does before the deadline.
  void note_loss(Millis now) { late_at_ = now; }
  // False once guaranteed attempts keep taking longer than their whole deadline.
  bool meets_deadlines(Millis now) const;
  bool has_room(Millis now, const Work& work) const;
  // The latency of an attempt that begins now.
  Millis predict(Millis now, const Work& work) const;
  // When it last had no room for a waiting frame of video, of any task.
  Millis full_at() const { return full_at_; }
  void note_full(Millis now) { full_at_ = now; }

  void begin(Millis now, AttemptId attempt, const Work& work);
  // `is_measured`: its duration was the lane's doing. Returns whether it has met a queue beyond the allowance.
  bool end(Millis now, AttemptId attempt, bool is_measured);

 private:
  struct Claim {
    Millis began{0};
    Millis target{0};
    double load = 0;
    double lane_load = 0;  // when it began, with its own
    Work work;
  };
  struct State {
    double load = 0, speed = 0;
    bool is_idle = false;
  };
  Millis target_of(const Work& work) const;
  State state_for(Millis now, const Work& work) const;

  std::map<std::uint64_t, Millis> allowances_;
  Millis allowance_{0};
  std::map<AttemptId, Claim> claims_;
  double load_ = 0;   // the speed at which all claims would meet their targets
  double speed_ = 1;  // relative to the plan
  Millis congested_at_{0};
  Millis late_at_ = Millis::min();
  Millis full_at_ = Millis::min();
  int late_lead_ = 0;  // of late guaranteed attempts over those on time
};

// The workers of a node. It keeps the node's own queue short, so that the dispatcher's order holds and few runs are preempted.
class EngineLane {
 public:
  struct Work {
    Millis time{0};          // on the engine
    Millis latency{0};       // of the whole route
    bool continues = false;  // over a link, after its part here
    bool is_spare = false;   // the node would preempt it for a guaranteed frame
    Millis patience{0};      // it waits for spare runs that end within this time, instead of preempting them
    std::int64_t priority = 0;
    bool is_urgent = false;           // although it is spare, it preempts the spare runs of lower priorities
    Millis deadline = Millis::max();  // its task's
  };

  void set_workers(int workers) { workers_ = workers; }
  bool has_room(Millis now, const Work& work) const;
  // Whether a run that begins now would wait for another one that ends here.
  bool is_occupied() const;
  // Guaranteed work has begun while this spare run had the last worker, so the node starts it again later.
  bool was_preempted(AttemptId attempt) const;
  // The workers that a task's guarantee would take if all its frames ran here. A negative number removes them.
  void add_demand(std::int64_t priority, double workers) { demands_[priority] += workers; }
  // The demands of this and all higher priorities, for each worker.
  double demand_from(std::int64_t priority) const;

  void begin(Millis now, AttemptId attempt, const Work& work);
  void end(AttemptId attempt) { claims_.erase(attempt); }

 private:
  struct Claim {
    Millis began{0};
    Work work;
    bool was_preempted = false;
  };

  int workers_ = 1;
  std::map<AttemptId, Claim> claims_;
  std::map<std::int64_t, double> demands_;  // by priority
};

}  // namespace tideline::dispatch
