// What became of the requests of a task: since it was first known, and in the last minutes. Thread-safe: requests end on many
// threads.
//
//   tally.answered(latency, deadline);
//   if (const auto why = tally.failing(deadline, now)) say(*why);
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "control/coordinator/store.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/clock.h"
#include "net/metrics/histogram.h"
#include "net/metrics/route_results.h"
#include "planning/cluster/cluster.h"

namespace tideline::fleet {

// What requests took of links and nodes, all tasks together, by name: bytes, or milliseconds.
class UseTally {
 public:
  explicit UseTally(std::map<std::string, double> before) : used_(std::move(before)) {}
  void add(const std::string& name, double amount);
  std::map<std::string, double> used() const;
  // The cluster whose links and nodes are counted. A reload replaces it while tasks go on.
  void set_cluster(const Cluster& cluster);
  std::shared_ptr<const Cluster> cluster() const;

 private:
  mutable std::mutex mutex_;
  std::map<std::string, double> used_;      // guarded by mutex_
  std::shared_ptr<const Cluster> cluster_;  // the same
};

struct RequestCounts {
  std::uint64_t requests = 0;
  std::uint64_t late = 0;  // answered after the deadline, or not at all
  std::uint64_t dropped = 0;
  std::uint64_t failed = 0;
  std::uint64_t lost = 0;  // results that a node computed and that were never published; not among `requests`
  // At least one request, and at most one in a hundred late, dropped or lost.
  bool on_time() const { return requests > 0 && 100 * (late + dropped + lost) <= requests + lost; }
};

// Results that were computed and not repeated, with the sums of their times.
struct RunTotals {
  std::uint64_t count = 0;
  Millis compute{0};
  Millis transfer{0};
  void add(const RunTotals& more) { *this = {count + more.count, compute + more.compute, transfer + more.transfer}; }
};
using RunsByNode = std::map<std::string, RunTotals>;  // by the farthest node of their route

// Since this process started. They never decrease, not even when the model changes.
struct TaskTotals {
  std::uint64_t late = 0;  // answered after the deadline, or not at all
  std::uint64_t dropped = 0;
  std::uint64_t failed = 0;
  metrics::HistogramCounts latency = {};  // of all answered requests
  RunsByNode runs = {};
  metrics::RouteCounts routes = {};
};

class TaskTally {
 public:
  // The last minutes, for recent().
  static constexpr std::chrono::minutes kRecent{5};

  explicit TaskTally(TaskCounters before, const MonotonicClock& clock = real_clock())
      : clock_(clock),
        counters_(std::move(before)),
        at_start_{.late = counters_.late, .dropped = counters_.dropped, .failed = counters_.failed} {}
  // The task runs from now on, for the first time or elsewhere than before.
  void begins();
  // `is_right`: false if the result differs from the reference.
  void answered(Millis latency, Millis deadline, bool is_right = true);
  void ran(const std::string& node, const RunTotals& run);
  void took(const std::string& route) { routes_.add(route); }
  void failed(const Error& error);
  // An attempt has failed, and is repeated.
  void retried(const Error& error);
  // Whether the task can give results from now on. Returns for how long it could not, since this process started.
  Nanos note_outage(bool is_out, SteadyTime now);
  void dropped(std::uint64_t count);
  // Those of another model say nothing.
  void forget_latencies();
  TaskCounters counters() const;
  // Since this process started:
  TaskTotals totals() const;
  std::optional<SteadyTime> last_result() const;
  std::uint64_t wrong() const;
  std::optional<Error> first_failure() const;
  std::string last_failure() const;
  // In whole half minutes, of which the last is incomplete.
  RequestCounts recent(SteadyTime now, std::chrono::minutes time = kRecent) const;
  // The length of that time, or less if the task's first request has ended later.
  Millis recent_length(SteadyTime now, std::chrono::minutes time) const;
  // Results on time a second, in the last ten whole seconds, or since the task began.
  double achieved_hz(SteadyTime now) const;
  // Why nothing is answered: requests have failed for some deadlines, and none was answered since.
  std::optional<std::string> failing(Millis deadline, SteadyTime now) const;

 private:
  static constexpr std::chrono::seconds kPart{30};
  struct Part {
    std::int64_t number = -1;  // of this clock's half minutes
    RequestCounts counts;
  };
  struct Second {
    std::int64_t number = -1;  // of this clock
    std::uint64_t on_time = 0;
  };
  static constexpr std::int64_t kAchievedSeconds = 10;
  RequestCounts& part_of(SteadyTime now);  // with mutex_

  const MonotonicClock& clock_;
  metrics::RouteResults routes_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  TaskCounters counters_;
  const RequestCounts at_start_;
  metrics::Histogram histogram_;
  RunsByNode runs_;
  std::uint64_t wrong_ = 0;
  std::optional<Error> first_failure_;
  std::string last_failure_;
  std::optional<SteadyTime> first_request_;
  std::optional<SteadyTime> fails_since_;
  std::optional<SteadyTime> last_result_;
  std::optional<SteadyTime> outage_noted_;
  Nanos outage_{0};
  std::array<Part, kRecent / kPart> parts_;
  std::array<Second, kAchievedSeconds + 1> seconds_;
  std::optional<std::int64_t> first_second_;  // with a result
};

}  // namespace tideline::fleet
