#include "models/tiles/tile_load.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "models/tiles/tile_scheduler.h"

namespace tideline {
namespace {

class TileSimulation {
 public:
  TileSimulation(const std::vector<TileLoad>& loads, const std::vector<std::vector<Millis>>& arrivals)
      : loads_(loads), arrivals_(arrivals), frames_(loads.size()) {
    for (const TileLoad& load : loads) {
      std::vector<std::string> names;
      for (const TileLoad::Step& worker : load.workers) names.push_back(std::to_string(*worker.node));
      ids_.push_back(scheduler_.add_source(names, load.home));
    }
  }

  std::vector<std::vector<SimulatedFrame>> run() {
    for (std::size_t source = 0; source < loads_.size(); ++source) await_frame(source);
    SteadyTime until = SteadyTime::max();
    while (!events_.empty() || until != SteadyTime::max()) {
      now_ = events_.empty() ? until : std::min(until, events_.begin()->first);
      while (!events_.empty() && events_.begin()->first <= now_) events_.extract(events_.begin()).mapped()();
      until = SteadyTime::max();
      for (const TileScheduler::Assignment& assignment : scheduler_.assign(now_, until)) start_tile(assignment);
    }
    return std::move(frames_);
  }

 private:
  using Action = std::function<void()>;
  enum class Kind : std::uint8_t { kEngine, kForward, kBack };
  struct Phase {
    std::optional<std::pair<Kind, std::size_t>> resource;
    Millis time;
  };

  static Nanos nanos(Millis time) { return std::chrono::duration_cast<Nanos>(time); }

  static void add_phases(const TileLoad::Step& step, std::vector<Phase>& phases) {
    const auto add_forward = [&](bool is_delivery) {
      for (const TileLoad::Hop& hop : step.hops)
        if (hop.is_delivery == is_delivery)
          phases.insert(phases.end(), {{std::pair(Kind::kForward, hop.link), hop.forward}, {std::nullopt, hop.rtt / 2}});
    };
    add_forward(false);
    phases.push_back({step.node ? std::optional(std::pair(Kind::kEngine, *step.node)) : std::nullopt, step.compute});
    add_forward(true);
    for (std::size_t i = step.hops.size(); i-- > 0;) {
      const TileLoad::Hop& hop = step.hops[i];
      phases.insert(phases.end(), {{std::pair(Kind::kBack, hop.link), hop.back}, {std::nullopt, hop.rtt / 2}});
    }
  }

  void run_steps(const std::vector<TileLoad::Step>& steps, Action then) {
    std::vector<Phase> phases;
    for (const TileLoad::Step& step : steps) add_phases(step, phases);
    std::ranges::reverse(phases);
    run_phases(std::move(phases), std::move(then));
  }

  // The last phase is the next.
  void run_phases(std::vector<Phase> phases, Action then) {
    if (phases.empty()) return then();
    const Phase phase = phases.back();
    phases.pop_back();
    SteadyTime end = now_ + nanos(phase.time);
    if (phase.resource) {
      SteadyTime& free = free_at_[*phase.resource];
      end = free = std::max(free, now_) + nanos(phase.time);
    }
    events_.emplace(end, [this, rest = std::move(phases), then = std::move(then)] { run_phases(rest, then); });
  }

  void await_frame(std::size_t source) {
    if (frames_[source].size() == arrivals_[source].size()) return;
    events_.emplace(std::max(now_, SteadyTime(nanos(arrivals_[source][frames_[source].size()]))), [this, source] {
      const TileLoad& load = loads_[source];
      frames_[source].push_back({.started = now_.time_since_epoch(), .tiles = std::vector<std::size_t>(load.workers.size())});
      scheduler_.set_busy(ids_[source], true, now_);
      run_steps(load.before, [this, source, tiles = load.tiles] {
        scheduler_.begin_frame(ids_[source], {tiles, {.work = 1.0 / static_cast<double>(tiles)}});
      });
    });
  }

  void start_tile(const TileScheduler::Assignment& assignment) {
    const auto source = static_cast<std::size_t>(std::ranges::find(ids_, assignment.source) - ids_.begin());
    run_steps({loads_[source].workers[assignment.lane]}, [this, source, assignment] {
      const bool is_first = scheduler_.is_wanted(assignment);
      scheduler_.finish(assignment, TileScheduler::Outcome::kDone, now_);
      if (!is_first) return;
      ++frames_[source].back().tiles[assignment.lane];
      if (scheduler_.tiles_left(assignment.source) == 0) finish_frame(source);
    });
  }

  void finish_frame(std::size_t source) {
    scheduler_.end_frame(ids_[source]);
    run_steps(loads_[source].behind, [this, source] {
      frames_[source].back().finished = now_.time_since_epoch();
      scheduler_.set_busy(ids_[source], false, now_);
      await_frame(source);
    });
  }

  const std::vector<TileLoad>& loads_;
  const std::vector<std::vector<Millis>>& arrivals_;
  std::vector<std::vector<SimulatedFrame>> frames_;
  TileScheduler scheduler_;
  std::vector<TileScheduler::SourceId> ids_;
  SteadyTime now_ = {};
  std::multimap<SteadyTime, Action> events_;
  std::map<std::pair<Kind, std::size_t>, SteadyTime> free_at_;
};

// The longest that requests can take on shared engines and links.
class WorstTimes {
 public:
  explicit WorstTimes(const std::vector<TileLoad>& loads) : loads_(loads) {
    // A worker has one tile in flight, and a source one other request.
    for (std::size_t source = 0; source < loads.size(); ++source) {
      for (const TileLoad::Step& worker : loads[source].workers) add({true, *worker.node}, worker);
      for (const auto* steps : {&loads[source].before, &loads[source].behind})
        for (const TileLoad::Step& step : *steps) add({false, source}, step);
    }
  }

  Millis of_tile(std::size_t source, std::size_t worker) const {
    const TileLoad::Step& step = loads_[source].workers[worker];
    return of(source, {true, *step.node}, step);
  }
  Millis of_other_steps(std::size_t source) const {
    Millis sum{0};
    for (const auto* steps : {&loads_[source].before, &loads_[source].behind})
      for (const TileLoad::Step& step : *steps) sum += of(source, {false, source}, step);
    return sum;
  }

 private:
  using Sender = std::pair<bool, std::size_t>;  // a worker's node, or a source
  // The longest request of each sender on an engine or link.
  struct Longest {
    std::map<Sender, Millis> times;
    Millis sum{0};
    void raise(const Sender& sender, Millis time) {
      sum += std::max(time - times[sender], Millis(0));
      times[sender] = std::max(times[sender], time);
    }
    Millis of(const Sender& sender) const { return times.contains(sender) ? times.at(sender) : Millis(0); }
  };

  void add(const Sender& sender, const TileLoad::Step& step) {
    if (step.node) engines_[*step.node].raise(sender, step.compute);
    for (const TileLoad::Hop& hop : step.hops) {
      forward_[hop.link].raise(sender, hop.forward);
      back_[hop.link].raise(sender, hop.back);
    }
  }

  // It waits for one request of each other sender. A source's other blocks do not run beside its tiles.
  Millis of(std::size_t source, const Sender& sender, const TileLoad::Step& step) const {
    const auto wait = [&](const Longest& longest) {
      return longest.sum - longest.of({false, source}) - (sender.first ? longest.of(sender) : Millis(0));
    };
    Millis time = step.compute + (step.node ? wait(engines_.at(*step.node)) : Millis(0));
    for (const TileLoad::Hop& hop : step.hops)
      time += hop.rtt + hop.forward + hop.back + wait(forward_.at(hop.link)) + wait(back_.at(hop.link));
    return time;
  }

  const std::vector<TileLoad>& loads_;
  std::map<std::size_t, Longest> engines_, forward_, back_;
};

}  // namespace

std::vector<std::vector<SimulatedFrame>> simulate_tiles(const std::vector<TileLoad>& loads,
                                                        const std::vector<std::vector<Millis>>& arrivals) {
  return TileSimulation(loads, arrivals).run();
}

std::vector<Millis> worst_frame_times(const std::vector<TileLoad>& loads) {
  const WorstTimes worst(loads);
  // By node: one tile for each source that it serves in turn, and the longest tile that it may be computing.
  std::map<std::size_t, Millis> round, blocking;
  std::set<std::size_t> homes;
  for (const TileLoad& load : loads) homes.insert(*load.workers[*load.home].node);
  for (std::size_t other = 0; other < loads.size(); ++other)
    for (std::size_t i = 0; i < loads[other].workers.size(); ++i) {
      const std::size_t node = *loads[other].workers[i].node;
      const Millis tile = worst.of_tile(other, i);
      blocking[node] = std::max(blocking[node], tile);
      if (i == loads[other].home || !homes.contains(node)) round[node] += tile;
    }
  std::vector<Millis> times;
  for (std::size_t source = 0; source < loads.size(); ++source) {
    const TileLoad& own = loads[source];
    std::multimap<Millis, std::size_t> next_done;
    Millis slowest{0};
    for (std::size_t i = 0; i < own.workers.size(); ++i) {
      const std::size_t node = *own.workers[i].node;
      slowest = std::max(slowest, worst.of_tile(source, i));
      if (i == own.home || !homes.contains(node)) next_done.emplace(blocking[node] + round[node], node);
    }
    Millis all_started{0};
    for (std::size_t tile = 0; tile < own.tiles; ++tile) {
      const auto [time, node] = *next_done.begin();
      next_done.erase(next_done.begin());
      next_done.emplace(time + round[node], node);
      all_started = time;
    }
    // The last tile may be on a slower thief.
    times.push_back(worst.of_other_steps(source) + all_started + (own.workers.size() > 1 ? slowest : Millis(0)));
  }
  return times;
}

}  // namespace tideline
