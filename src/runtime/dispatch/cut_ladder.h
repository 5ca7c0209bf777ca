// CutLadder: which cut of a route each request takes, and which cuts should be installed (docs/internals/cut-ladder.md). It is
// congestion control, with the depth of the cut in place of a sender's rate. Pure; not thread-safe.
//
//   const CutLadder::Choice choice = ladder.choose(now, time_left);
//   ladder.observe(later, choice, {.took = later - now, .times = times});
//   for (const std::uint32_t blocks : ladder.wanted()) install(blocks);   // then ladder.set_ready(...)
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "runtime/dispatch/contract.h"

namespace tideline::dispatch {

// What a result says of the two nodes beside its cut.
struct CutTimes {
  Millis gateway_wait{0};
  Millis gateway{0};
  Millis server_wait{0};
  Millis server{0};
  double server_load = 0;  // as in StageReport
};

class CutLadder {
 public:
  struct Choice {
    CutTerms cut = {};  // with the predicted times of the profiles
    bool is_planned = true;
    Millis time_left = Millis::max();
    Millis gateway_time{0};             // at the gateway's present speed
    Millis backlog{0};                  // the wait there for the task's earlier requests
    Millis delay{0};                    // by which it should take longer than the planned cut; never negative
    Millis overdue_at = Millis::max();  // of a deeper cut
  };
  struct Outcome {
    Millis took{0};
    std::optional<CutTimes> times = {};  // nothing: it has no result
    bool was_shed = false;               // by a node's queue
  };

  // With a guaranteed rate, the other cuts serve only while that guarantee fails.
  void set_terms(const RouteCuts& cuts, const Contract& contract);
  bool has_cuts() const { return !cuts_.others.empty(); }

  // For a request that starts now. REQUIRES: has_cuts().
  Choice choose(Millis now, Millis time_left);
  // For each choice, however its request has ended.
  void observe(Millis now, const Choice& choice, const Outcome& outcome);

  // By CutTerms::blocks; at most two.
  std::vector<std::uint32_t> wanted() const;
  // A cut that has failed is no longer wanted, until its back-off has passed.
  void set_ready(Millis now, std::uint32_t blocks, bool is_ready);

 private:
  // A measured value. Without measurements it returns to its nominal one, so that a cut is tried again.
  class Level {
   public:
    explicit Level(double nominal) : nominal_(nominal), value_(nominal) {}
    double at(Millis now) const;
    void add(Millis now, double sample, double weight);

   private:
    double nominal_, value_;
    Millis at_{0};
  };
  struct Rung {
    bool is_wanted = false;
    bool is_ready = false;
    bool is_warm = false;
    Millis needed_at{0};
    int losses = 0;  // in a row
    int failures = 0;
    Millis retry_at = Millis::min();
  };

  double relief_of(const CutTerms& cut) const { return 1 - cut.server_time / cuts_.planned.server_time; }
  bool is_deeper(const CutTerms& cut) const { return cut.blocks > cuts_.planned.blocks; }
  Millis period() const;
  Millis backlog(Millis now, const CutTerms& cut) const;
  // Without the waits for the server and for the task's own requests.
  Millis latency(Millis now, const CutTerms& cut) const;
  bool fits(Millis now, const CutTerms& cut, Millis time_left) const;
  // Null unless the gateway has become too slow for the planned cut.
  const CutTerms* shallower(Millis now, Millis time_left) const;
  const CutTerms& by_depth(Millis now, Millis time_left);
  void want(Millis now, const CutTerms& cut);
  void want_ahead(Millis now, Millis time_left);
  void want_deeper(Millis now, Millis time_left);
  // Returns whether the server may be the cause.
  bool note_loss(Millis now, const Choice& choice, const Outcome& outcome);
  // Whether this time of the choice says anything about those of the other cuts.
  bool is_telling(const Choice& choice, Millis CutTerms::*part) const;
  void measure(Millis now, const Choice& choice, const Outcome& outcome);
  void steer(Millis now, const Choice& choice, const Outcome& outcome);

  RouteCuts cuts_;
  bool is_guaranteed_ = false;
  bool is_important_ = false;
  std::map<std::uint32_t, Rung> rungs_;  // of cuts_.others, by their blocks
  std::deque<Millis> starts_;            // of the latest requests
  Millis gateway_free_at_{0};
  // Measured over predicted times.
  Level gateway_{1}, link_{1}, server_{1};
  Level gateway_wait_ms_{0};          // for other tasks
  std::multiset<Millis> overdue_at_;  // of the requests on deeper cuts
  int planned_losses_ = 0;            // in a row
  double load_ = 0;                   // by the latest result, with its wait; above 1, the server has a queue
  Millis server_wait_{0};             // of that result
  double depth_ = 0;                  // the share of the server's planned work that the gateway should take over
  double carry_ = 0;                  // Between two cuts, requests alternate.
  Millis steered_at_ = Millis::min();
  Millis at_risk_until_ = Millis::min();
};

}  // namespace tideline::dispatch
