// RouteForecast: predicts when a request that starts now would have its result, and so when one may start
// (docs/internals/serve-admission.md). It learns the whole route from the times of earlier requests. A state machine without
// clock or thread. Not thread-safe.
//
//   if (now >= forecast.opens_at(now) && waited < forecast.spare_time(now)) run = forecast.begin(now);
//   forecast.end(later, run, RouteForecast::Outcome::kResult);
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

#include "core/base/units.h"

namespace tideline::serve {

class RouteForecast {
 public:
  using RunId = std::uint64_t;
  enum class Outcome : std::uint8_t {
    kResult,
    kUnfinished,  // timed out or cancelled, so its time is a lower bound
    kUnmeasured,  // failed for a reason that says nothing about the load
  };

  // `workers`: the most runs at once, at least 1. `limit`: the time that a request has from its arrival.
  RouteForecast(std::size_t workers, Millis limit) : workers_(workers), limit_(limit), width_(workers) {}

  // Starts again from a plan's prediction. `period`: between two results of a saturated route.
  void expect(Millis latency, Millis period);
  // Counts a request towards the demand.
  void note_arrival(Millis now);
  // Whether the caller alone cannot fill the route, and has results. Any queue is then that of other callers.
  bool is_demand_light(Millis now) const;
  // From when another request may start; ask again then. Millis::max(): only after one has ended.
  Millis opens_at(Millis now) const;
  // How long a request that starts now may have waited, and still be on time.
  Millis spare_time(Millis now) const { return limit_ - margin() - (next_end(now) - now); }
  // The same on an idle route.
  Millis spare_time_max() const { return limit_ - margin() - latency_; }
  // Of a run without a queue; 0: unknown.
  Millis latency() const { return latency_; }
  std::size_t running() const { return runs_.size(); }

  RunId begin(Millis now);
  // `busy`: for which a result has occupied its slowest node or link; 0: unknown.
  void end(Millis now, RunId id, Outcome outcome, Millis busy = {});

 private:
  // With what was known at its start.
  struct Run {
    Millis began{0};
    Millis expected_end{0};
    Millis period{0};
    std::size_t ahead = 0;
  };
  Millis slack() const;
  Millis margin() const;
  bool is_latency_old(Millis now) const;
  std::size_t width() const;
  Millis next_end(Millis now) const;
  void learn_period(Millis now, const Run& run, bool has_queued);

  const std::size_t workers_;
  const Millis limit_;
  Millis latency_{0};
  Millis measured_at_{0};  // the end of the latest run that started alone
  Millis period_{0};
  Millis busy_{0};
  Millis arrived_at_{0};
  Millis arrival_gap_{0};
  std::size_t width_;           // the runs that the bottleneck takes at once
  Millis error_{0};             // by which recent runs have exceeded their forecasts
  std::map<RunId, Run> runs_;   // the oldest first
  std::deque<Millis> results_;  // the times of the latest `workers_`, the newest first
  RunId last_id_ = 0;
};

}  // namespace tideline::serve
