// What the queueing model admits, judged by the simulator on held-out seeds, as a markdown table.
//   bench_queueing [SEEDS]   requests late of the admitted tasks, and tasks over the most that any slices serve in time
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>

#include <fmt/format.h>

#include "planning/schedule/generator.h"
#include "planning/schedule/policy.h"
#include "planning/schedule/random.h"
#include "research/schedule/queueing/queueing.h"
#include "research/schedule/queueing/simulated_best_fixture.h"

namespace {

using namespace tideline::schedule;

// The tests of the model have those below.
constexpr std::uint64_t kFirstSeed = 701;

[[noreturn]] void fail(const tideline::Error& error) {
  fmt::print(stderr, "bench_queueing: {}\n", error.message);
  std::exit(1);
}

QueueingSchedule solve(const Instance& instance, const QueueingOptions& options) {
  const auto reduction = reduce_queueing(instance, options);
  if (!reduction) fail(reduction.error());
  const auto answer = run_policy("price", reduction->instance, {.time_limit = std::chrono::seconds(1)});
  if (!answer) fail(answer.error());
  return reduction->expand(instance, answer->schedule, options);
}

Instance generated(const GeneratorOptions& options) {
  auto instance = generate_instance(options);
  if (!instance) fail(instance.error());
  return std::move(*instance);
}

// Percent of the requests of admitted tasks.
double late_of(const Instance& instance, const QueueingSchedule& schedule, std::uint64_t seed, std::uint32_t requests) {
  const auto seen = simulate_queueing(instance, schedule, seed, requests);
  if (!seen) fail(seen.error());
  return 100 * seen->over_limit_share;
}

}  // namespace

int main(int argc, char** argv) {
  const std::uint64_t seeds = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 10;
  fmt::print(
      "{} seeds from {} on. Small: 3 servers, 24 tasks, one request per second at random; best: the most tasks that any slices "
      "serve "
      "with at most 1 % late, by search. Large: 50 servers, 1,000 tasks, 0.5 to 6 requests per second. Late: percent of the "
      "requests of admitted tasks, the worst seed. Goals: at most 1, and 0.95 of the best.\n\n",
      seeds, kFirstSeed);
  fmt::print(
      "| generator | small: admitted, best | share | late | large, at random: admitted | late | large, periodic: admitted | late "
      "|\n"
      "|---|---|---|---|---|---|---|---|\n");
  for (const GeneratorKind& kind : generator_kinds()) {
    std::uint32_t admitted = 0, best = 0;
    double late = 0;
    struct Large {
      std::uint32_t admitted = 0;
      double late = 0;
    } random, periodic;
    for (std::uint64_t seed = kFirstSeed; seed < kFirstSeed + seeds; ++seed) {
      const Instance small =
          generated({.kind = std::string(kind.name), .servers = 3, .tasks = 24, .seed = seed, .servers_per_task = 2});
      const QueueingSchedule schedule = solve(small, {});
      const auto most = simulated_best(small, QueueingOptions{}.cloud_gflop_s, seed);
      if (!most) fail(most.error());
      admitted += schedule.admitted();
      best += *most;
      late = std::max(late, late_of(small, schedule, seed, 2000));
      Instance large = generated({.kind = std::string(kind.name), .servers = 50, .tasks = 1000, .seed = seed});
      Random rates(seed);
      for (Task& task : large.tasks) task.rate_hz = rates.uniform(0.5, 6);
      for (Large* of : {&random, &periodic}) {
        const QueueingSchedule many =
            solve(large, {.arrivals = of == &periodic ? RequestArrivals::kPeriodic : RequestArrivals::kPoisson});
        of->admitted += many.admitted();
        of->late = std::max(of->late, late_of(large, many, seed, 200));
      }
    }
    fmt::print("| {} | {}, {} | {:.3f} | {:.2f} | {} | {:.2f} | {} | {:.2f} |\n", kind.name, admitted, best,
               1.0 * admitted / best, late, random.admitted, random.late, periodic.admitted, periodic.late);
    std::fflush(stdout);
  }
}
