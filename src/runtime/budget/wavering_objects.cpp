#include "runtime/budget/wavering_objects.h"

#include <algorithm>
#include <iterator>

#include "core/base/box_overlap.h"
#include "models/output/score_margin.h"

namespace tideline::budget {
namespace {

constexpr std::ptrdiff_t kPlacesMax = 64;
constexpr float kSamePlaceOverlap = 0.7F;
// After one crossing, the object may just have left.
constexpr int kWaveringCrossings = 2;
// A place is forgotten when the original model has not changed its mind for so long.
constexpr int kCalmChecksMax = 30;

bool is_same_place(const Box& one, const Box& other) {
  return one.label == other.label && intersection_over_union(one, other) > kSamePlaceOverlap;
}

}  // namespace

bool WaveringObjects::is_clear(const Box& box) const { return box.score >= threshold_ + kUsualScoreMargin; }

bool WaveringObjects::is_wavering(const Box& box, const std::vector<Box>& other_side) const {
  const auto wavers_there = [&](const Place& place) {
    return place.crossings >= kWaveringCrossings && is_same_place(place.box, box);
  };
  const auto is_clear_there = [&](const Box& other) { return is_clear(other) && is_same_place(other, box); };
  return !is_clear(box) && std::ranges::any_of(places_, wavers_there) && std::ranges::none_of(other_side, is_clear_there);
}

void WaveringObjects::remove_from(std::vector<Box>& reference, std::vector<Box>& result) {
  for (Place& place : places_) {
    const bool is_found =
        std::ranges::any_of(reference, [&](const Box& box) { return box.score >= threshold_ && is_same_place(box, place.box); });
    place.crossings = std::min(place.crossings + (is_found != place.is_found ? 1 : 0), kWaveringCrossings);
    place.calm_checks = is_found != place.is_found ? 0 : place.calm_checks + 1;
    place.is_found = is_found;
  }
  std::erase_if(places_, [](const Place& place) { return place.calm_checks > kCalmChecksMax; });
  for (const Box& box : reference)
    if (!is_clear(box) && std::ranges::none_of(places_, [&](const Place& place) { return is_same_place(place.box, box); }))
      places_.push_back({.box = box, .is_found = box.score >= threshold_});
  if (std::ssize(places_) > kPlacesMax) places_.erase(places_.begin(), places_.end() - kPlacesMax);
  // Clear boxes stay, so the order does not matter.
  std::erase_if(reference, [&](const Box& box) { return is_wavering(box, result); });
  std::erase_if(result, [&](const Box& box) { return is_wavering(box, reference); });
}

void WaveringObjects::remove_from(std::vector<Box>& result) const {
  std::erase_if(result, [&](const Box& box) { return is_wavering(box, {}); });
}

}  // namespace tideline::budget
