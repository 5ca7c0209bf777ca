// How a request gets from where a segment has ended to where the next one begins: down towards the source, then up. Never
// straight back up to where it came down from: for each place the best and the second best child are kept, so that the way up to
// a child can leave out what came down from it. What route.cpp and segments.cpp have in common. Internal to
// src/planning/planner.
#pragma once

#include <cstdint>
#include <vector>

#include "planning/planner/search/problem.h"

namespace tideline {

// A value with where the block before ran, and in which layer. Equal values go by the lower place.
struct Reached {
  double ms = kNever;
  std::uint16_t place = 0;
  std::uint16_t layer = 0;

  bool beats(const Reached& other) const { return ms < other.ms || (ms == other.ms && place < other.place); }
  Reached plus(double more) const { return {ms + more, place, layer}; }
};

class MoveSearch {
 public:
  MoveSearch(const Problem& problem, bool may_come_back)
      : problem_(problem),
        may_come_back_(may_come_back),
        pays_home_(!may_come_back && problem.home_ms.empty()),
        down_(problem.places.size()),
        up_(problem.places.size()) {}

  // With the first `cut` blocks done. `ended(place)`: what it takes to have a segment end there; not called for cut 0, where a
  // request `starts` at place 0.
  template <class Ended>
  void move(std::size_t cut, bool starts, const Ended& ended) {
    for (Down& down : down_) down = {};
    for (std::size_t place = may_come_back_ && cut > 0 ? down_.size() : 0; place-- > 1;) {
      Reached from = ended(place);
      if (down_[place].best.beats(from)) from = down_[place].best;
      from.ms += problem_.back(place, cut);
      Down& to = down_[problem_.places[place].parent];
      if (from.beats(to.best)) {
        to.second = to.best;
        to.best = from;
        to.child = static_cast<std::uint32_t>(place);
      } else if (from.beats(to.second)) {
        to.second = from;
      }
    }
    up_[0] = {.ms = starts ? 0 : kNever};
    for (std::size_t place = 1; place < up_.size(); ++place) {
      const std::size_t parent = problem_.places[place].parent;
      Reached best = up_[parent];
      if (cut > 0) {
        const Reached own = ended(parent);
        if (own.beats(best)) best = own;
        const Reached& other = down_[parent].child == place ? down_[parent].second : down_[parent].best;
        if (other.beats(best)) best = other;
      }
      // Who may not come back pays the way home of the result with each move up.
      up_[place] = best.plus(problem_.up(place, cut) + (pays_home_ ? problem_.back(place, problem_.blocks) : 0));
    }
  }

  // The cut there, to begin a segment.
  const Reached& begin(std::size_t place) const { return down_[place].best.beats(up_[place]) ? down_[place].best : up_[place]; }
  // Down at place 0.
  const Reached& home() const { return down_[0].best; }

 private:
  struct Down {
    Reached best;
    Reached second;  // by another child
    std::uint32_t child = 0;
  };
  const Problem& problem_;
  const bool may_come_back_;
  const bool pays_home_;
  std::vector<Down> down_;  // [place]
  std::vector<Reached> up_;
};

}  // namespace tideline
