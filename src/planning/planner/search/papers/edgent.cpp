// Edgent's partition (Li, Zhou, Chen 2018, Algorithm 1), as the paper has it: one device and one server; the first blocks run on
// the server, which the input goes up to, and the others on the device. The least latency over the p + 1 cuts; whether it keeps
// the deadline is asked of that one alone. Exits are the caller's loop (exits.cpp). O(blocks).
//
// What differs is the arithmetic: the problem's own, with round trips and what it costs to begin and end at a cut, so that it is
// judged like every other planner. docs/internals/edgent.md.
#include <algorithm>

#include <fmt/format.h>

#include "planning/planner/search/problem.h"

namespace tideline {

Result<Solution> solve_edgent(const Problem& problem, const SolveContext& context) {
  if (problem.edges || !problem.may_come_back || problem.places.size() != 2)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("edgent is for the blocks of a model on one device and one server, and requests can reach {} "
                             "nodes here: use --planner auto",
                             problem.nodes)};
  if (!problem.home_ms.empty())
    return Error{ErrorCode::kUnsupported, "edgent returns the result only to the source: use --planner auto"};
  constexpr std::uint32_t kDevice = 0;
  constexpr std::uint32_t kServer = 1;
  const std::size_t n = problem.blocks;
  const SegmentTimes times(problem);
  const auto segment = [&](std::size_t first, std::size_t end, std::size_t place) {
    return times.ms(problem.node(place), first, end);
  };
  std::size_t best = 0;
  double best_ms = segment(0, n, kDevice);
  for (std::size_t p = 1; p <= n; ++p) {
    double ms = problem.up(kServer, 0) + segment(0, p, kServer) + problem.back(kServer, p);
    if (p < n) ms += segment(p, n, kDevice);
    if (ms >= best_ms) continue;
    best = p;
    best_ms = ms;
  }
  Solution solution{.places = std::vector<std::uint32_t>(n, kDevice), .stats = {.considered = n + 1}};
  std::fill_n(solution.places.begin(), best, kServer);
  if (!context.judge(solution.places))
    return Error{ErrorCode::kInfeasible,
                 "edgent's partition, the first blocks on the server and the others on the device, does not meet the "
                 "limits: use --planner auto, which tries every walk"};
  return solution;
}

}  // namespace tideline
