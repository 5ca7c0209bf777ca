// Triage: which waiting request gets a free worker, and which ones are given up (docs/internals/node-queue.md). A pure function
// that allocates nothing.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "core/base/units.h"
#include "node/queue/run_times.h"

namespace tideline::queue {

enum class Standing : std::uint8_t {
  kReserved,    // within its share of the node's time
  kGuaranteed,  // within its task's guaranteed rate, which takes more than that share at the node's present speed
  kBeyondShare,
  kSpare,  // a hedge, or a frame beyond its task's guarantee
};

// A lower tier goes first. The first two standings are one tier, so that a slowdown demotes no request.
inline constexpr std::size_t kTiers = 3;
constexpr std::size_t tier_of(Standing standing) {
  return standing == Standing::kReserved ? 0 : static_cast<std::size_t>(standing) - 1;
}

struct Job {
  Standing standing = Standing::kReserved;
  SteadyTime arrived = {};
  // The run must end by then for its result to be on time, and for the caller to be still waiting.
  SteadyTime deadline = SteadyTime::max();
  SteadyTime timeout = SteadyTime::max();
  bool may_drop = false;
  std::int32_t priority = 0;  // within its tenant
  TimeEstimate run = {};
  std::uint64_t task = 0;
  // A fleet, or a task with a reservation outside any fleet. 0: all other callers.
  std::uint64_t tenant = 0;
  // Recent worker time, over the reserved time.
  double task_use = 0;
  double tenant_use = 0;
  double caller_use = 0;       // Within tenant 0: the recent worker time of all tasks of its caller.
  bool has_successor = false;  // A later request of its connection waits for it.
  bool is_starved = false;     // Of a run: late results are all that its task gets.

  // From then on its result is of no use.
  SteadyTime limit() const { return may_drop && !is_starved ? deadline : timeout; }
  bool is_hopeless(SteadyTime now) const { return now + run.typical > limit(); }
};

struct Pressure {
  SteadyTime now = {};
  int workers = 1;
  // By tier, the work that has recently missed its deadline here, as a share of the node's time.
  std::array<double, kTiers> loss = {};
  bool is_saturated = false;  // Requests have been waiting without a pause.
};

// So that the cost of a decision does not grow with the queue, it considers only so many jobs.
inline constexpr std::size_t kTriageJobsMax = 128;
using JobSet = std::bitset<kTriageJobsMax>;

// By position among the jobs. It starts one or gives one up, or both.
struct Verdict {
  std::optional<std::size_t> next = {};
  JobSet shed = {};
};

// REQUIRES: 1 to kTriageJobsMax jobs, ordered by tier and then as admission assumes.
Verdict triage(std::span<const Job> jobs, const Pressure& pressure);

// Whether a waiting job that finds no free worker stops a run, which has lasted for `elapsed`. The run's work is then lost.
// `ahead`: for how long it also waits for other jobs that are more important than the run.
bool preempts(const Job& waiting, const Job& running, Nanos elapsed, SteadyTime now, Nanos ahead = Nanos(0));

}  // namespace tideline::queue
