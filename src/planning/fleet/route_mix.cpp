#include "planning/fleet/route_mix.h"

#include <algorithm>
#include <limits>
#include <utility>

namespace tideline::fleet {
namespace {

constexpr std::uint32_t kTurnsPerRound = 16;
// A further route costs memory and deployment time.
constexpr double kMixGainMin = 1.05;

struct BestMix {
  TaskPlacement routes = {};
  double peak = std::numeric_limits<double>::infinity();

  void offer(TaskPlacement tried, const PeakLoad& peak_of) {
    std::ranges::sort(tried);
    if (const double load = peak_of(tried); load < peak) *this = {std::move(tried), load};
  }
};

// Moves turns to one more route, each from the route where that helps most.
void try_adding(TaskPlacement mix, TaskRoute added, const PeakLoad& peak_of, BestMix& best) {
  const auto is_added = [&](TaskRoute route) {
    route.turns = added.turns;
    return route == added;
  };
  if (std::ranges::any_of(mix, is_added)) return;
  added.turns = 0;
  mix.push_back(added);
  while (true) {
    ++std::ranges::find_if(mix, is_added)->turns;
    BestMix step;
    for (TaskRoute& giver : mix) {
      if (is_added(giver) || giver.turns == 1) continue;
      --giver.turns;
      step.offer(mix, peak_of);
      ++giver.turns;
    }
    if (step.routes.empty()) return;
    mix = step.routes;
    if (step.peak < best.peak) best = std::move(step);
  }
}

}  // namespace

std::vector<TaskPlacement> route_mixes(const std::vector<TaskRoute>& routes, const PeakLoad& peak_of) {
  BestMix last, next;
  for (std::size_t i = 0; i < routes.size(); ++i) {
    TaskRoute whole = routes[i];
    whole.turns = kTurnsPerRound;
    last.offer({whole}, peak_of);
    for (std::size_t k = 0; k < i; ++k) try_adding({whole}, routes[k], peak_of, next);
  }
  std::vector<TaskPlacement> mixes;
  while (next.peak * kMixGainMin < last.peak) {
    last = std::exchange(next, {});
    mixes.push_back(last.routes);
    for (const TaskRoute& route : routes) try_adding(last.routes, route, peak_of, next);
  }
  return mixes;
}

}  // namespace tideline::fleet
