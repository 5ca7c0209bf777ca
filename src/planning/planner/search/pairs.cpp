// The best cut for each two nodes: the first runs the blocks before it, the second those after it. O(places^2 x blocks).
#include <algorithm>
#include <limits>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/planner/search/problem.h"

namespace tideline {
namespace {

double way_ms(const Problem& problem, std::uint32_t from, std::uint32_t to, std::size_t cut) {
  double ms = 0;
  while (from != to) {
    if (problem.places[from].depth >= problem.places[to].depth) {
      ms += problem.back(from, cut);
      from = problem.places[from].parent;
    } else {
      ms += problem.up(to, cut);
      to = problem.places[to].parent;
    }
  }
  return ms;
}

// Into `known`, when better.
void try_places(const Problem& problem, const SegmentTimes& times, std::uint32_t first, std::uint32_t second, PairCut& known) {
  const std::size_t n = problem.blocks;
  const double there = way_ms(problem, 0, first, 0);
  const double home = problem.home_ms.empty() ? way_ms(problem, second, 0, n) : problem.home_ms[second];
  for (std::uint32_t cut = 1; cut < n; ++cut) {
    PairCut found{first, second, cut};
    found.ms = there + times.ms(problem.node(first), 0, cut) + way_ms(problem, first, second, cut) +
               times.ms(problem.node(second), cut, n) + home;
    if (found.ms < known.ms && fits_memory(problem, placement_of(problem, found))) known = found;
  }
}

}  // namespace

std::vector<std::uint32_t> placement_of(const Problem& problem, const PairCut& pair) {
  std::vector<std::uint32_t> places(problem.blocks, pair.second);
  std::fill(places.begin(), places.begin() + pair.cut, pair.first);
  return places;
}

Result<std::vector<PairCut>> search_pairs(const Problem& problem, const CancelToken& cancel) {
  if (problem.edges)
    return Error{ErrorCode::kUnsupported, "the best cut for each pair of nodes is available only for a chain of blocks"};
  const auto places = static_cast<std::uint32_t>(problem.places.size());
  if (static_cast<double>(places) * places * static_cast<double>(problem.blocks) > limits::kPairStepsMax)
    return Error{
        ErrorCode::kUnsupported,
        fmt::format("the best cut for each pair of nodes takes too long for {} blocks at {} positions", problem.blocks, places)};
  const SegmentTimes times(problem);
  std::vector<PairCut> best(problem.nodes * problem.nodes);
  for (std::uint32_t first = 0; first < places; ++first) {
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    for (std::uint32_t second = 0; second < places; ++second) {
      // Who may not come back goes up from the first to the second.
      if (problem.node(first) == problem.node(second) || (!problem.may_come_back && !problem.is_up(first, second))) continue;
      try_places(problem, times, first, second, best[problem.node(first) * problem.nodes + problem.node(second)]);
    }
  }
  std::erase_if(best, [](const PairCut& pair) { return pair.cut == 0; });
  return best;
}

}  // namespace tideline
