// What the dispatcher knows of one route of a task: its terms, and what results have shown. Pure; not thread-safe.
#pragma once

#include <optional>

#include "runtime/dispatch/contract.h"
#include "runtime/dispatch/cut_ladder.h"
#include "runtime/dispatch/lanes.h"

namespace tideline::dispatch {

// Starts full.
class TokenBucket {
 public:
  void set(double rate_hz, double burst);
  bool has_token(Millis now) const { return level(now) >= 1; }
  void take(Millis now);

 private:
  double level(Millis now) const;

  double rate_hz_ = 0;
  double burst_ = 0;
  double used_ = 0;
  Millis at_{0};
};

// A count that forgets within about ten seconds.
class RecentCount {
 public:
  double at(Millis now) const;
  void add(Millis now, double count);

 private:
  double count_ = 0;
  Millis at_{0};
};

struct RouteState {
  RouteId id = 0;
  RouteTerms terms = {};
  EngineLane* engine = nullptr;
  LinkLane* link = nullptr;
  std::int64_t priority = 0;  // its task's
  Millis allowance{0};        // for queueing, by the task's deadline
  Millis task_deadline = Millis::max();
  TokenBucket limit = {};
  double credit = 0;  // frames by which it is behind its planned share
  CutLadder ladder = {};

  Millis least{0};  // its latency without a queue
  Millis typical{0};
  Millis deviation{0};
  Millis engine_time{0};
  bool is_measured = false;
  Millis on_time_at{0};  // its latest result within the deadline, or its first one
  Millis probe_at{0};
  Millis full_at = Millis::min();  // when its link last had no room for a waiting frame

  void set_terms(const RouteTerms& next, std::optional<Millis> deadline);
  bool is_standby() const { return terms.share <= 0; }
  // For which a frame occupies its bottleneck.
  Millis cost() const { return link != nullptr ? terms.link_time : terms.engine_time; }
  LinkLane::Work link_work(bool is_guaranteed) const;
  EngineLane::Work engine_work(bool is_spare, bool is_urgent = false) const;
  bool is_within_limit(Millis now) const { return terms.rate_max_hz <= 0 || limit.has_token(now); }
  // Whatever its link holds.
  bool has_engine_room(Millis now, bool is_spare) const;
  bool has_room(Millis now, bool is_spare) const;
  // The latency of an attempt that begins now.
  Millis predict(Millis now, bool is_guaranteed) const;
  // The same, with a margin for the errors of predictions.
  Millis needs(Millis now, Millis deadline, bool is_guaranteed) const;
  // An idle route that is predicted to be late gets a frame all the same, to show when it has recovered.
  bool wants_probe(Millis now, Millis deadline) const;

  struct Observed {
    Millis took{0};
    bool was_alone = false;
    bool has_won = false;
    bool is_on_time = false;
    std::optional<Millis> engine_time = {};
  };
  void observe(Millis now, const Observed& result);
};

}  // namespace tideline::dispatch
