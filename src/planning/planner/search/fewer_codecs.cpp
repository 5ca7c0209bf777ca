#include "planning/planner/search/fewer_codecs.h"

#include <algorithm>
#include <set>

namespace tideline {
namespace {

// All proper subsets of five codecs. With more, the smallest subsets are searched.
constexpr std::size_t kCodecSubsetsMax = 31;

using CodecSet = std::set<std::uint32_t>;

struct Subproblem {
  WalkProblem problem;
  std::vector<std::uint32_t> original_hop;  // [hop]
};

Subproblem restricted_to(const WalkProblem& whole, const CodecSet& codecs) {
  Subproblem part{whole, {}};
  part.problem.hops.clear();
  for (std::vector<std::uint32_t>& hops : part.problem.hops_from) hops.clear();
  for (std::uint32_t i = 0; i < whole.hops.size(); ++i) {
    const WalkProblem::Hop& hop = whole.hops[i];
    if (hop.codec != kRawCodec && !codecs.contains(hop.codec)) continue;
    part.problem.hops_from[hop.from].push_back(static_cast<std::uint32_t>(part.problem.hops.size()));
    part.problem.hops.push_back(hop);
    part.original_hop.push_back(i);
  }
  return part;
}

}  // namespace

Result<std::vector<FoundWalk>> walks_with_fewer_codecs(const WalkProblem& problem, const WalkSearch& search) {
  CodecSet all;
  for (const WalkProblem::Hop& hop : problem.hops)
    if (hop.codec != kRawCodec) all.insert(hop.codec);
  std::vector<FoundWalk> walks;
  std::vector<CodecSet> queue(all.empty() ? 0 : 1);
  for (std::size_t next = 0; next < std::min(queue.size(), kCodecSubsetsMax); ++next) {
    const Subproblem part = restricted_to(problem, queue[next]);
    auto found = search(part.problem);
    if (!found && found.error().code == ErrorCode::kUnsupported) continue;
    if (!found && found.error().code != ErrorCode::kInfeasible) return found.error();
    if (found) {
      for (FoundWalk& walk : found->walks) {
        for (std::uint32_t& step : walk.steps)
          if ((step & kLeaves) == 0) step = part.original_hop[step];
        walks.push_back(std::move(walk));
      }
      if (!found->note.empty()) continue;
    }
    for (const std::uint32_t codec : all) {
      CodecSet larger = queue[next];
      larger.insert(codec);
      if (larger != all && std::find(queue.begin(), queue.end(), larger) == queue.end()) queue.push_back(std::move(larger));
    }
  }
  return walks;
}

}  // namespace tideline
