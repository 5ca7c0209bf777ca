#include "research/placement/annealing.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>
#include <utility>

#include "research/placement/search_state.h"

namespace tideline::placement {
namespace {

constexpr double kMovesPerOperator = 40'000;
constexpr double kMovesPerOperatorAndRun = 2'500;
// A move recomputes the response time over all operators and streams; this bounds those steps.
constexpr double kAnnealingStepsMax = 6e9;
constexpr double kAnnealingMovesMax = 2e7;
constexpr std::size_t kGroupMax = 6;
constexpr std::size_t kNearNodes = 8;
// Most moves leave the longest path as it is. The mean finish time tells them apart, and its weight fades with the temperature.
constexpr double kFinishWeight = 0.5;
// A search for routes visits all arcs, so it is part of one move in arcs / kArcsPerMove, and of at most every fourth.
constexpr std::size_t kArcsPerMove = 2;
constexpr std::size_t kMovesPerReroutingMin = 4;

class Annealer {
 public:
  Annealer(const Problem& problem, const Assignment& start, std::uint64_t seed)
      : problem_(problem),
        random_(seed),
        best_{.nodes = start},
        best_score_(SearchState(problem, best_).score()),
        neighbours_(start.size()),
        cheapest_(problem.network),
        chooses_routes_(!problem.app.streams.empty() && problem.network.has_alternatives()) {
    double mean_rate = 0;
    for (const Stream& stream : problem.app.streams)
      mean_rate += stream.bytes_per_s / static_cast<double>(problem.app.streams.size());
    cheapest_.route_by(problem.arc_lengths(problem.weights, mean_rate));
    for (std::size_t op = 0; op < start.size(); ++op)
      if (problem.candidates[op].size() > 1) movable_.push_back(op);
    for (const Stream& stream : problem.app.streams) {
      neighbours_[stream.from].push_back(stream.to);
      neighbours_[stream.to].push_back(stream.from);
    }
    for (std::size_t from = 0; from < problem.network.size(); ++from) {
      std::vector<std::size_t>& near = near_.emplace_back();
      for (std::size_t to = 0; to < problem.network.size(); ++to)
        if (problem.network.route(from, to).exists) near.push_back(to);
      std::ranges::stable_sort(near, {}, [&](std::size_t to) { return problem.network.route(from, to).delay_ms; });
      near.resize(std::min(near.size(), kNearNodes));
    }
  }

  Solution search(const Control& control) {
    if (movable_.empty() && !chooses_routes_) return best_;
    const auto streams = static_cast<double>(problem_.app.streams.size());
    const double count = std::max(static_cast<double>(movable_.size()), chooses_routes_ ? streams / 4 : 0);
    const double size = static_cast<double>(best_.nodes.size()) + streams;
    const double moves = std::min({kMovesPerOperator * count, kAnnealingStepsMax / size, kAnnealingMovesMax});
    const auto runs = static_cast<std::size_t>(std::max(1.0, moves / (kMovesPerOperatorAndRun * count)));
    for (std::size_t run = 0; run < runs && !control.cancel.cancelled(); ++run) {
      control.report({"placing", run, runs, "searching"});
      // Hot runs forget their start; cool ones improve the best assignment so far.
      cool(static_cast<std::size_t>(moves) / runs, run % 2 == 0 ? 0.5 : 0.1, control.cancel);
    }
    return best_;
  }

 private:
  std::size_t below(std::size_t count) { return random_() % count; }
  std::size_t one_of(const std::vector<std::size_t>& list) { return list[below(list.size())]; }
  double uniform() { return static_cast<double>(random_() >> 11) * 0x1p-53; }

  void move(SearchState& state, std::size_t op, std::size_t node) {
    if (state.nodes()[op] == node || !std::ranges::binary_search(problem_.candidates[op], node)) return;
    moved_.push_back(op);
    state.move(op, node, problem_.matters(kResponseTime) && below(4) == 0 ? problem_.network : cheapest_);
  }

  // Returns whether anything has changed.
  bool propose(SearchState& state) {
    state.keep();
    moved_.clear();
    const bool reroutes =
        chooses_routes_ && below(std::max(kMovesPerReroutingMin, problem_.network.arcs().size() / kArcsPerMove)) == 0;
    if (!movable_.empty() && (!reroutes || below(2) == 0)) {
      if (!problem_.app.fixed_prices.empty() && below(16) == 0)
        vacate_node(state);
      else
        move_operators(state);
    }
    if (reroutes) reroute_streams(state);
    return reroutes || !moved_.empty();
  }

  // The streams of the moved operators and a few others, in random order. Random weights for the limited metrics, and for the
  // hops, give routes that keep to a limit or leave room for other streams.
  void reroute_streams(SearchState& state) {
    std::vector<std::size_t> streams;
    const auto add = [&](std::size_t stream) {
      if (streams.size() == kGroupMax || std::ranges::count(streams, stream) > 0) return;
      streams.push_back(stream);
      std::swap(streams.back(), streams[below(streams.size())]);
    };
    for (const std::size_t op : moved_) {
      std::ranges::for_each(problem_.incoming[op], add);
      std::ranges::for_each(problem_.outgoing[op], add);
    }
    for (std::size_t others = below(3) + (moved_.empty() ? 1 : 0); others > 0; --others) add(below(problem_.app.streams.size()));
    Metrics factors = problem_.weights;
    // A stream that is not on the longest path adds nothing to the response time.
    if (below(3) == 0) factors[kResponseTime] = 0;
    for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
      if ((metric == kTraffic || problem_.matters(metric)) && below(3) == 0)
        factors[metric] += std::pow(100, 2 * uniform() - 1) * problem_.objective(problem_.typical) / problem_.typical[metric];
    state.reroute(streams, factors);
  }

  // A fixed price is saved only when the last operator leaves.
  void vacate_node(SearchState& state) {
    const std::size_t op = one_of(movable_), from = state.nodes()[op], to = one_of(problem_.candidates[op]);
    const bool scatters = below(2) == 0;
    for (const std::size_t other : movable_)
      if (state.nodes()[other] == from) move(state, other, scatters ? one_of(state.nodes()) : to);
  }

  // Moves an operator, perhaps with its neighbours on the same node, and perhaps makes room for it.
  void move_operators(SearchState& state) {
    const Assignment& nodes = state.nodes();
    const std::size_t op = one_of(movable_), from = nodes[op];
    std::size_t to = one_of(problem_.candidates[op]);
    if (const std::size_t kind = below(4); kind > 0 && !neighbours_[op].empty()) {
      to = nodes[one_of(neighbours_[op])];
      if (kind > 1 || to == from) to = one_of(near_[to]);
    }
    move(state, op, to);
    if (moved_.empty()) return;
    if (below(3) == 0)
      for (std::size_t i = 0; i < std::min(moved_.size(), kGroupMax); ++i)
        for (const std::size_t other : neighbours_[moved_[i]])
          if (nodes[other] == from && moved_.size() < kGroupMax && below(4) > 0) move(state, other, to);
    const std::size_t moved = moved_.size();
    std::size_t displaced = below(2) == 0 ? 0 : 1 + below(moved + 1);
    const std::size_t refuge = below(2) == 0 ? from : one_of(near_[to]);
    for (std::size_t i = 0, other = below(nodes.size()); displaced > 0 && i < nodes.size(); ++i) {
      if (nodes[other] == to && std::ranges::count(moved_, other) == 0) {
        move(state, other, refuge);
        --displaced;
      }
      if (++other == nodes.size()) other = 0;
    }
  }

  // The mean change of the objective by a move: the scale of temperature and penalty.
  double typical_change(SearchState& state) {
    const SearchState::Score before = state.score();
    double sum = 0, count = 0;
    for (int i = 0; i < 200; ++i) {
      propose(state);
      const SearchState::Score after = state.score();
      const double change = std::abs(after.objective - before.objective + kFinishWeight * (after.guide - before.guide));
      state.undo();
      sum += change;
      count += change > 1e-12 * problem_.objective(problem_.typical) ? 1 : 0;
    }
    return count > 0 ? sum / count : problem_.objective(problem_.typical);
  }

  void cool(std::size_t moves, double heat, const CancelToken& cancel) {
    constexpr std::size_t kStages = 400;
    constexpr double kCooling = 1e-3;
    SearchState state(problem_, best_);
    const double scale = typical_change(state);
    double penalty = scale;
    SearchState::Score now = state.score();
    for (std::size_t stage = 0; stage < kStages && !cancel.cancelled(); ++stage) {
      const double progress = static_cast<double>(stage) / kStages;
      const double temperature = heat * scale * std::pow(kCooling, progress);
      const auto energy = [&](const SearchState::Score& score) {
        return score.objective + kFinishWeight * (1 - progress) * score.guide + penalty * score.violation;
      };
      bool was_feasible = false;
      for (std::size_t i = 0; i <= moves / kStages; ++i) {
        if (!propose(state)) continue;
        const SearchState::Score next = state.score();
        if (std::pair(next.violation, next.objective) < std::pair(best_score_.violation, best_score_.objective)) {
          best_ = state.solution();
          best_score_ = next;
        }
        if (const double rise = energy(next) - energy(now); rise <= 0 || uniform() < std::exp(-rise / temperature))
          now = next;
        else
          state.undo();
        was_feasible = was_feasible || now.violation == 0;
      }
      // The best placements fill some nodes, so the search stays near the border of the feasible ones.
      penalty = std::clamp(penalty * (was_feasible ? 0.9 : 1.15), 1e-3 * scale, 1e9 * scale);
    }
  }

  const Problem& problem_;
  std::mt19937_64 random_;
  Solution best_;
  SearchState::Score best_score_;
  std::vector<std::size_t> movable_;
  std::vector<std::vector<std::size_t>> neighbours_;  // of each operator
  std::vector<std::vector<std::size_t>> near_;        // of each node
  Network cheapest_;                                  // the best routes for a stream of the mean rate
  const bool chooses_routes_;
  std::vector<std::size_t> moved_;  // by this proposal
};

}  // namespace

Solution anneal(const Problem& problem, const Assignment& start, std::uint64_t seed, const Control& control) {
  return Annealer(problem, start, seed).search(control);
}

}  // namespace tideline::placement
