// One worker behind the real queue, on a virtual clock, and seeded traces of its speed. For the simulations.
#pragma once

#include <algorithm>
#include <cmath>
#include <functional>
#include <list>
#include <random>
#include <utility>

#include "node/queue/run_queue.h"

namespace tideline::queue {

// A machine's speed, over that of its profile.
using SpeedTrace = std::function<double(Millis)>;

// It changes each second with a memory of 15 s, is within a third of the profile nine times in ten, and repeats after 10 minutes.
inline SpeedTrace wandering_speed(unsigned seed) {
  std::mt19937 random(seed);
  const double kept = std::exp(-1.0 / 15);
  std::normal_distribution<double> step(0, 0.2 * std::sqrt(1 - kept * kept));
  std::vector<double> levels{0};
  while (levels.size() < 600) levels.push_back(kept * levels.back() + step(random));
  return [levels](Millis now) { return std::exp(levels[static_cast<std::size_t>(now.count() / 1e3) % levels.size()]); };
}

// A neighbour that takes 30 to 75 % of the machine for 5 to 40 s, and then stays away for as long. It repeats after 10 minutes.
inline SpeedTrace neighbour_speed(unsigned seed) {
  std::mt19937 random(seed);
  std::vector<double> speeds;
  while (speeds.size() < 600) {
    const std::size_t seconds = 5 + random() % 36;
    speeds.insert(speeds.end(), seconds, std::uniform_real_distribution(0.25, 0.7)(random));
    speeds.insert(speeds.end(), seconds, 1.0);
  }
  return [speeds](Millis now) { return speeds[static_cast<std::size_t>(now.count() / 1e3) % speeds.size()]; };
}

inline SteadyTime virtual_time(Millis now) { return SteadyTime(std::chrono::round<Nanos>(now)); }

template <typename Payload>
class SimulatedEngine {
 public:
  struct Run {
    Payload payload;
    Demand demand;
    Millis work{0};  // at the profile's speed
    std::uint64_t segment = 0;
    Millis took{0};
    bool is_shed = false;
  };

  // Each route of a task has one connection.
  void add(Millis now, Run run, std::uint64_t route = 0) {
    run.demand.times = &times_[run.segment];
    run.demand.connection_requests = &requests_[run.demand.job.task + route];
    run.demand.number = ++requests_[run.demand.job.task + route];
    enter(now, entries_.emplace_back(std::move(run)));
    step(now);
  }

  template <typename Predicate>
  void cancel_if(Millis now, Predicate is_cancelled) {
    entries_.remove_if([&](const Entry& entry) {
      if (!is_cancelled(entry.run.payload)) return false;
      queue_.remove(virtual_time(now), entry.ticket, false);
      return true;
    });
    step(now);
  }

  // Until advance() has something to return.
  Millis next_end(double speed) const {
    Millis time = std::chrono::hours(1);
    for (const Entry& entry : entries_)
      if (entry.run.is_shed || (entry.is_running && speed > 0))
        time = std::min(time, entry.run.is_shed ? Millis(0) : entry.left / speed);
    return time;
  }

  // Computes for the `time` before `now`, which is at most next_end(). Returns the runs that have ended or were shed.
  std::vector<Run> advance(Millis now, Millis time, double speed) {
    std::vector<Run> ended;
    entries_.remove_if([&](Entry& entry) {
      if (entry.is_running) {
        entry.run.took += time;
        if ((entry.left -= time * speed) > Millis(1e-4)) return false;
        times_[entry.run.segment].add(std::chrono::round<Nanos>(entry.run.took));
        queue_.remove(virtual_time(now), entry.ticket, true);
      } else if (!entry.run.is_shed) {
        return false;
      }
      ended.push_back(std::move(entry.run));
      return true;
    });
    if (!ended.empty()) step(now);
    return ended;
  }

 private:
  struct Entry final : Waiter {
    explicit Entry(Run own) : run(std::move(own)) {}
    void start(bool /*is_preemptible*/) override { is_running = true; }
    void shed() override { run.is_shed = true; }
    Run run;
    RunQueue::Ticket ticket;
    Millis left{0};
    bool is_running = false;
  };

  void enter(Millis now, Entry& entry) {
    entry.is_running = false;
    entry.left = entry.run.work;
    entry.run.took = Millis(0);
    entry.ticket = queue_.add(virtual_time(now), entry.run.demand, entry);
  }

  void step(Millis now) {
    queue_.step(virtual_time(now));
    const auto preempted = queue_.take_preempted(virtual_time(now));
    if (!preempted) return;
    queue_.remove(virtual_time(now), *preempted, false);
    queue_.step(virtual_time(now));
    enter(now, *std::ranges::find(entries_, *preempted, &Entry::ticket));
    queue_.step(virtual_time(now));
  }

  RunQueue queue_{1};
  std::list<Entry> entries_;
  std::map<std::uint64_t, RecentTimes> times_;                    // by segment
  std::map<std::uint64_t, std::atomic<std::uint64_t>> requests_;  // by connection
};

}  // namespace tideline::queue
