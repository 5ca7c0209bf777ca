// The shortest walk over the places of a cluster: route, and the default where aaiot does not go. O(blocks x places) time and
// space; exact over every walk when no memory limit binds.
//
// With k blocks done and their cut at place p, a request is in one of three states:
//   running[k][p]   block k-1 ran at p, and the segment may go on
//   down[k][p]      it has come back down to p since the last block; nothing has run at p since
//   up[k][p]        it has come up to p
// A segment's end opens moves down, moves down open moves up, and moves up open only a segment:
//   down[k][p]      = min over children c of p:  back_c(k) + min(running[k][c] + end_c(k), down[k][c])
//   up[k][p]        = up_p(k) + min(running[k][q] + end_q(k), up[k][q], down[k][q] not out of p)    q the parent of p
//   running[k+1][p] = time_p(k) + min(running[k][p], start_p(k) + min(down[k][p], up[k][p]))
// with up[0][0] = 0, and the answer is min(running[n][0] + end_0(n), down[n][0]), or where it is wanted elsewhere the least
// running[n][p] + end_p(n) + the way there and home (Problem::home_ms). So a request never comes back to where it is without a
// block having run (move_search.h). See docs/internals/route.md. AAIoT is the case of a chain without `down`.
//
// Ties go to the lower place: of the walks with the least latency, the one whose last block runs at the lowest place, then the
// block before it, and so on. With each value goes the place of the block before, and equal values compare by it.
//
// Where a memory limit binds or a segment's time is cut off at zero, times do not add up block by block, and the segment-wise
// search takes over; it checks each segment against its node. Only where two segments on one node are too much together, or a
// walk would be longer than a plan may be, does the answer become the best of the walks that go up and come home when all is
// done; the note says so.
#include <array>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/planner/search/move_search.h"

namespace tideline {
namespace {

// Choices of a state in 16 bits: the place of the block before (12), the layer it was in (2), whether the segment goes on (1).
constexpr std::uint32_t kPlaceBits = 12;
static_assert(limits::kRoutePlacesMax <= std::size_t{1} << kPlaceBits);
constexpr std::uint16_t kGoesOn = 1u << 15;

// Layers count the segments begun so far: one layer for no counting; three for none, one, and two or more.
template <std::size_t kLayers>
class Search {
 public:
  explicit Search(const Problem& problem)
      : problem_(problem),
        places_(problem.places.size()),
        running_(places_ * kLayers, kNever),
        moves_(kLayers, MoveSearch(problem, problem.may_come_back)),
        choices_((problem.blocks + 1) * places_ * kLayers) {}

  // The places of the blocks; empty when no walk has enough segments.
  Result<std::vector<std::uint32_t>> solve(const CancelToken& cancel) {
    for (std::size_t cut = 0; cut <= problem_.blocks; ++cut) {
      if (cut % 64 == 0 && cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (cut > 0) compute(cut);
      for (std::size_t layer = 0; layer < kLayers; ++layer)
        moves_[layer].move(cut, cut + layer == 0, [&](std::size_t place) { return ended(cut, place, layer); });
    }
    return placement();
  }

 private:
  std::size_t at(std::size_t place, std::size_t layer) const { return place * kLayers + layer; }

  // The first block of a walk begins layer 1 of 0, 1 and 2, where layers are counted.
  static constexpr std::size_t next_layer(std::size_t layer) { return layer + 1 < kLayers ? layer + 1 : kLayers - 1; }

  void compute(std::size_t cut) {
    for (std::size_t place = 0; place < places_; ++place) {
      const std::size_t node = problem_.node(place);
      const double time = problem_.time[(cut - 1) * problem_.nodes + node];
      const double start = problem_.start_ms(cut - 1, node);
      std::array<Reached, kLayers> begun;
      for (std::size_t layer = 0; layer < kLayers; ++layer) {
        Reached from = moves_[layer].begin(place).plus(start);
        from.layer = static_cast<std::uint16_t>(layer);
        Reached& to = begun[next_layer(layer)];
        if (from.beats(to)) to = from;
      }
      for (std::size_t layer = 0; layer < kLayers; ++layer) {
        double& running = running_[at(place, layer)];
        const Reached on{running, static_cast<std::uint16_t>(place), static_cast<std::uint16_t>(layer)};
        const bool goes_on = on.beats(begun[layer]);
        const Reached& chosen = goes_on ? on : begun[layer];
        running = chosen.ms + time;
        choices_[cut * places_ * kLayers + at(place, layer)] =
            static_cast<std::uint16_t>((goes_on ? kGoesOn : 0) | (chosen.layer << kPlaceBits) | chosen.place);
      }
    }
  }

  Reached ended(std::size_t cut, std::size_t place, std::size_t layer) const {
    return {running_[at(place, layer)] + problem_.end_ms(cut, problem_.node(place)), static_cast<std::uint16_t>(place),
            static_cast<std::uint16_t>(layer)};
  }

  std::vector<std::uint32_t> placement() const {
    const std::size_t n = problem_.blocks;
    std::size_t layer = kLayers - 1;
    Reached best;
    for (std::size_t place = 0; place < problem_.home_ms.size(); ++place)
      if (const Reached end = ended(n, place, layer).plus(problem_.home_ms[place]); end.beats(best)) best = end;
    for (std::size_t place = 0; problem_.home_ms.empty() && place < (problem_.may_come_back ? 1 : places_); ++place)
      if (const Reached end = ended(n, place, layer); end.beats(best)) best = end;
    if (problem_.home_ms.empty() && moves_[layer].home().beats(best)) best = moves_[layer].home();
    if (best.ms == kNever) return {};
    std::vector<std::uint32_t> places(n);
    std::size_t place = best.place;
    for (std::size_t cut = n; cut > 0; --cut) {
      places[cut - 1] = static_cast<std::uint32_t>(place);
      const std::uint16_t choice = choices_[cut * places_ * kLayers + at(place, layer)];
      place = choice & ((1u << kPlaceBits) - 1);
      layer = (choice >> kPlaceBits) & 3u;
    }
    return places;
  }

  const Problem& problem_;
  const std::size_t places_;
  std::vector<double> running_;         // [place * layers + layer], of the current cut
  std::vector<MoveSearch> moves_;       // [layer], the same
  std::vector<std::uint16_t> choices_;  // [cut][place][layer], of running
};

bool is_short_enough(const Problem& problem, std::span<const std::uint32_t> places) {
  const auto answer_at = problem.answer_at.empty() ? std::nullopt : std::optional(problem.answer_at[places.back()]);
  return route_of(problem.places, places, answer_at).positions.size() <= limits::kPlanStagesMax;
}

// The three searches one after the other, each only where the one before has no answer that is possible.
Result<Solution> solve(const Problem& problem, std::size_t segments_min, std::string_view name, const CancelToken& cancel) {
  if (problem.edges)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} takes a chain of blocks, and the edges of this table are a graph: use --planner min-cut", name)};
  const std::size_t layers = segments_min > 1 ? 3 : 1;
  const std::size_t states = (problem.blocks + 1) * problem.places.size() * layers;
  if (states > limits::kRouteStatesMax)
    return Error{ErrorCode::kUnsupported, fmt::format("{} takes at most {} states, and {} blocks at {} positions have {}", name,
                                                      limits::kRouteStatesMax, problem.blocks, problem.places.size(), states)};
  const auto is_possible = [&](const Solution& solution) {
    return fits_memory(problem, solution.places) && is_short_enough(problem, solution.places);
  };
  Solution solution{.stats = {.considered = 3 * states}};
  const bool additive = is_additive(problem);
  if (additive) {
    TIDELINE_TRY(solution.places, segments_min > 1 ? Search<3>(problem).solve(cancel) : Search<1>(problem).solve(cancel));
    if (solution.places.empty()) return Error{ErrorCode::kInfeasible, ""};
    if (is_possible(solution)) return solution;
  }
  TIDELINE_TRY(Solution segments, search_segments(problem, {problem.may_come_back, segments_min}, cancel));
  segments.stats.note = additive ? "memory limits bind: searched segment by segment"
                                 : "segments whose corrected time would be negative: searched segment by segment";
  if (is_possible(segments)) return segments;
  auto up = search_segments(problem, {false, segments_min}, cancel);
  if (!up && up.error().code == ErrorCode::kInfeasible)
    return Error{ErrorCode::kUnsupported,
                 "no route that returns to the source after the last block meets the memory limits, and those that return "
                 "earlier need two segments on one node: use --planner exhaustive, or raise `memory` in the cluster file"};
  if (!up) return up.error();
  up->by = "chain-exact";
  up->is_best = false;
  up->stats.note =
      "one node would have too many segments at once: the best of the routes that return to the source after the last block";
  return up;
}

}  // namespace

Result<Solution> solve_route(const Problem& problem, const SolveContext& context) {
  return solve(problem, 1, "route", context.cancel);
}

Result<Solution> solve_best_split(const Problem& problem, const SolveContext& context) {
  return solve(problem, 2, "the best split", context.cancel);
}

}  // namespace tideline
