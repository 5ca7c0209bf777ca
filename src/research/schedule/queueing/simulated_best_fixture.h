// What the queueing model is held against, in tests and benches: how many tasks any slices at all serve in time, when that is
// judged by sending requests and not by a formula.
//
// For each task and cut, and a grid of times for computing, the longest transfer is searched with which at most one request in a
// hundred is late of those that are sent one by one through the three stations. What slices that takes is one way to serve the
// task, and branch and bound finds the most tasks for which there is room. Slices are of one size per MB/s on all servers of a
// task, as in the model. For small instances.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <vector>

#include "planning/schedule/exhaustive.h"
#include "planning/schedule/policy.h"
#include "planning/schedule/random.h"
#include "research/schedule/queueing/queueing.h"
#include "research/sim/edge_queues.h"

namespace tideline::schedule {

// `schedule` in virtual time: every task with its slices, as `tideline simulate` does it.
inline Result<sim::SimulatedLatencies> simulate_queueing(const Instance& instance, const QueueingSchedule& schedule,
                                                         std::uint64_t seed, std::uint32_t requests) {
  sim::SimulateOptions options{
      .seed = seed,
      .arrivals = schedule.options.arrivals == RequestArrivals::kPeriodic ? sim::Arrivals::kPeriodic : sim::Arrivals::kPoisson,
      .link = sim::Share::kReserved,
      .compute = sim::Share::kReserved,
      .requests = requests};
  std::vector<std::uint32_t> layers;
  for (std::size_t j = 0; j < instance.tasks.size(); ++j) {
    const Grant& grant = schedule.grants[j];
    layers.push_back(!grant.admitted ? 0 : grant.layers == 0 ? sim::kAllInCloud : grant.layers);
    options.reservations.push_back(
        {.bandwidth_mbit_s = grant.mbit_s_per_mb,
         .compute_gflop_s = grant.gflop_s_per_mb,
         .cloud_s = cloud_service_s(instance, instance.tasks[j], grant.layers, schedule.options.cloud_gflop_s),
         .cloud_queues = true});
  }
  return sim::simulate_edge(instance, layers, options);
}

// Requests at random, one after the other through three stations that serve one at a time.
class LateRequests {
 public:
  LateRequests(std::uint64_t seed, std::size_t requests) {
    Random random(seed);
    double at = 0;
    for (std::size_t n = 0; n < requests; ++n) arrivals_.push_back(at -= std::log1p(-random.unit()));
  }
  // The longest transfer with which at most `share` of them take longer than the limit; 0: none.
  double longest_transfer(double rate_hz, double compute_s, double cloud_s, double limit_s, double share) const {
    double low = 0, high = limit_s - compute_s - cloud_s;
    if (!(high > 0) || late(rate_hz, {compute_s, 0, cloud_s}, limit_s) > share) return 0;
    constexpr int kHalvings = 14;
    for (int i = 0; i < kHalvings; ++i) {
      const double middle = (low + high) / 2;
      (late(rate_hz, {compute_s, middle, cloud_s}, limit_s) <= share ? low : high) = middle;
    }
    return low;
  }

 private:
  double late(double rate_hz, const std::array<double, 3>& services_s, double limit_s) const {
    std::array<double, 3> free_at{};
    std::size_t count = 0;
    for (const double arrival : arrivals_) {
      const double arrived = arrival / rate_hz;
      double now = arrived;
      for (std::size_t i = 0; i < services_s.size(); ++i) now = free_at[i] = std::max(now, free_at[i]) + services_s[i];
      if (now - arrived > limit_s) ++count;
    }
    return static_cast<double>(count) / static_cast<double>(arrivals_.size());
  }

  std::vector<double> arrivals_;  // at a rate of one per second
};

// The most tasks, with Poisson arrivals; kOverloaded and the like as the policy `exhaustive`.
inline Result<std::uint32_t> simulated_best(const Instance& instance, double cloud_gflop_s, std::uint64_t seed,
                                            std::size_t requests = 10'000) {
  constexpr int kParts = 12;
  constexpr double kLate = 0.01;
  const LateRequests sent(seed, requests);
  Instance reduced{.bandwidth_share = instance.bandwidth_share, .servers = instance.servers, .models = {}};
  for (const Task& original : instance.tasks) {
    Task task = original;
    TaskModel ways{.name = "ways", .layers = {}};
    const TaskModel& model = instance.model_of(task);
    const double limit_s = task.latency_s - task.fixed_s;
    for (std::uint32_t k = task.raw_stays ? 1 : 0; k <= model.layers.size(); ++k) {
      const double work = k == 0 ? 0 : model.layers[k - 1].gflop_per_mb;
      const double output_mbit = 8 * (k == 0 ? 1 : model.layers[k - 1].ratio);
      const double cloud_s = cloud_service_s(instance, task, k, cloud_gflop_s);
      for (int part = work > 0 ? 1 : kParts; part <= kParts; ++part) {
        const double compute_s = work > 0 ? (limit_s - cloud_s) * part / (kParts + 1) : 0;
        const double transfer_s = sent.longest_transfer(task.rate_hz, compute_s, cloud_s, limit_s, kLate);
        if (!(transfer_s > 0)) continue;
        ways.layers.push_back({.ratio = output_mbit / (task.rate_hz * transfer_s) * task.latency_s / 8,
                               .gflop_per_mb = work > 0 ? work / (task.rate_hz * compute_s) : 0});
      }
    }
    if (ways.layers.empty()) continue;
    std::sort(ways.layers.begin(), ways.layers.end(), [](const Layer& a, const Layer& b) {
      return a.gflop_per_mb != b.gflop_per_mb ? a.gflop_per_mb < b.gflop_per_mb : a.ratio < b.ratio;
    });
    // What costs more of both is no way.
    std::vector<Layer> best;
    for (const Layer& way : ways.layers)
      if (best.empty() || way.ratio < best.back().ratio) best.push_back(way);
    ways.layers = std::move(best);
    const auto touches = instance.touches_of(task);
    task.model = static_cast<std::uint32_t>(reduced.models.size());
    task.first_touch = reduced.touches.size();
    reduced.touches.insert(reduced.touches.end(), touches.begin(), touches.end());
    reduced.models.push_back(std::move(ways));
    reduced.tasks.push_back(task);
  }
  if (reduced.tasks.empty()) return std::uint32_t{0};
  TIDELINE_TRY(const CheckedSchedule best, run_policy("exhaustive", reduced, {.time_limit = std::chrono::seconds(60)}));
  return best.schedule.deployed();
}

}  // namespace tideline::schedule
