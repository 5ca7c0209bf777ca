// The best walk, segment by segment: exact for each segment's memory. O(places x blocks^2) time. chain-exact is this search over
// the walks that come home when all is done, where no node is visited twice, so that it is exact under memory limits always;
// route uses it over all walks and checks two segments on one node afterwards.
//
//   ended[k][p]   the first k blocks are done, and a segment at p ends there
//   begin[k][p]   the cut after k blocks is at p, where a segment begins (begin[0][0] = 0)
//   ended[k][p] = min over i < k with segment i..k-1 fitting p's node of begin[i][p] + time_p(i, k)
// and `begin` out of `ended` by moves down and up (move_search.h). A segment is one step here, so its memory can be
// checked, and its time be cut off at zero. For the best real split the states also count how many segments there are: none, one,
// or more.
//
// Ties: as in route.cpp.
#include <algorithm>

#include <fmt/format.h>

#include "planning/planner/search/move_search.h"

namespace tideline {
namespace {

// Nodes visited so far: one, two, or more.
constexpr std::size_t kLayers = 3;

struct Ended {
  double ms = kNever;
  std::uint32_t first = 0;   // block of the segment
  std::uint32_t before = 0;  // place of the segment before; of no meaning for first == 0
  std::uint32_t layer_before = 0;
};

class SegmentSearch {
 public:
  SegmentSearch(const Problem& problem, const SegmentSearchOptions& options)
      : problem_(problem),
        options_(options),
        layers_(options.segments_min > 1 ? kLayers : 1),
        places_(problem.places.size()),
        ended_(places_ * (problem.blocks + 1) * layers_),
        begin_(places_ * (problem.blocks + 1) * layers_),
        moves_(problem, options.may_come_back),
        times_(problem) {}

  Result<Solution> solve(const CancelToken& cancel) {
    for (std::size_t cut = 0; cut <= problem_.blocks; ++cut) {
      if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (cut > 0)
        for (std::size_t place = 0; place < places_; ++place) end_at(place, cut);
      move(cut);
    }
    Solution solution{.places = placement(), .stats = std::move(stats_)};
    if (solution.places.empty()) return Error{ErrorCode::kInfeasible, ""};
    return solution;
  }

 private:
  // One place's cuts lie together: end_at() reads them all.
  std::size_t at(std::size_t place, std::size_t cut, std::size_t layer) const {
    return (place * (problem_.blocks + 1) + cut) * layers_ + layer;
  }

  void end_at(std::size_t place, std::size_t cut) {
    const std::size_t node = problem_.node(place);
    const bool is_limited = !problem_.memory.empty() && problem_.memory[node].has_value();
    Bytes parameters = 0;
    Bytes activation = 0;
    for (std::size_t first = cut; first-- > 0;) {
      if (is_limited) {
        const BlockProfile& block = problem_.profiles[node]->blocks[first];
        parameters += block.parameter_bytes + gate_memory_bytes(*problem_.profiles[node], static_cast<std::uint32_t>(first));
        activation = std::max(activation, block.activation_bytes);
        if (parameters + activation > *problem_.memory[node]) {
          stats_.pruned_memory += first + 1;
          return;
        }
      }
      ++stats_.considered;
      const double time = times_.ms(node, first, cut);
      for (std::size_t layer = 0; layer < layers_; ++layer) {
        const Reached& begin = begin_[at(place, first, layer)];
        if (begin.ms == kNever) continue;
        Ended& end = ended_[at(place, cut, std::min(layer + 1, layers_ - 1))];
        const double ms = begin.ms + time;
        // Starts come from the last to the first. On a tie the longer segment wins only when what runs before the shorter one is
        // higher than this place.
        if (ms > end.ms || (ms == end.ms && end.before <= place)) continue;
        end = {ms, static_cast<std::uint32_t>(first), begin.place, static_cast<std::uint32_t>(layer)};
      }
    }
  }

  Reached ended(std::size_t place, std::size_t cut, std::size_t layer) const {
    return {ended_[at(place, cut, layer)].ms, static_cast<std::uint16_t>(place)};
  }

  void move(std::size_t cut) {
    for (std::size_t layer = 0; layer < layers_; ++layer) {
      moves_.move(cut, cut + layer == 0, [&](std::size_t place) { return ended(place, cut, layer); });
      for (std::size_t place = 0; place < places_; ++place) begin_[at(place, cut, layer)] = moves_.begin(place);
    }
  }

  // Empty when there is none.
  std::vector<std::uint32_t> placement() const {
    std::size_t layer = layers_ - 1;
    Reached best = problem_.home_ms.empty() ? moves_.home() : Reached{};
    for (std::size_t place = 0; place < problem_.home_ms.size(); ++place) {
      Reached end = ended(place, problem_.blocks, layer);
      end.ms += problem_.home_ms[place];
      if (end.beats(best)) best = end;
    }
    for (std::size_t place = 0; problem_.home_ms.empty() && place < (options_.may_come_back ? 1 : places_); ++place)
      if (ended(place, problem_.blocks, layer).beats(best)) best = ended(place, problem_.blocks, layer);
    if (best.ms == kNever) return {};
    std::vector<std::uint32_t> places(problem_.blocks);
    std::size_t place = best.place;
    for (std::size_t cut = problem_.blocks; cut > 0;) {
      const Ended& end = ended_[at(place, cut, layer)];
      std::fill(places.begin() + static_cast<std::ptrdiff_t>(end.first), places.begin() + static_cast<std::ptrdiff_t>(cut),
                static_cast<std::uint32_t>(place));
      cut = end.first;
      place = end.before;
      layer = end.layer_before;
    }
    return places;
  }

  const Problem& problem_;
  const SegmentSearchOptions options_;
  const std::size_t layers_;
  const std::size_t places_;
  std::vector<Ended> ended_;    // [place][cut][layer]
  std::vector<Reached> begin_;  // [place][cut][layer]
  MoveSearch moves_;
  const SegmentTimes times_;
  PlannerStats stats_;
};

}  // namespace

Result<Solution> search_segments(const Problem& problem, const SegmentSearchOptions& options, const CancelToken& cancel) {
  const std::size_t states = problem.places.size() * (problem.blocks + 1) * (options.segments_min > 1 ? kLayers : 1);
  if (states > limits::kSegmentStatesMax)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("searching segment by segment takes at most {} states, and {} blocks at {} positions have {}",
                             limits::kSegmentStatesMax, problem.blocks, problem.places.size(), states)};
  return SegmentSearch(problem, options).solve(cancel);
}

Result<Solution> solve_chain_exact(const Problem& problem, const SolveContext& context) {
  if (problem.edges)
    return Error{ErrorCode::kUnsupported,
                 "chain-exact takes a chain of blocks, and the edges of this table are a graph: use --planner min-cut"};
  return search_segments(problem, {}, context.cancel);
}

}  // namespace tideline
