#include "runtime/budget/wavering_objects.h"

#include <algorithm>
#include <iterator>

#include "core/base/box_overlap.h"
#include "models/output/score_margin.h"

namespace tideline::budget {
namespace {

constexpr std::ptrdiff_t kPlacesMax = 64;
constexpr float kSamePlaceOverlap = 0.7F;
// Noise does not explain a score that is so far above the threshold.
constexpr double kWaveringMax = 0.25;

bool has_place_of(const std::vector<Box>& boxes, const Box& box) {
  return std::ranges::any_of(boxes, [&](const Box& other) {
    return other.label == box.label && intersection_over_union(other, box) > kSamePlaceOverlap;
  });
}

}  // namespace

void WaveringObjects::remove_from(std::vector<Box>& reference, std::vector<Box>& result, double threshold) {
  std::vector<Box> certain, doubtful;
  for (const std::vector<Box>* side : {&reference, &result})
    for (const Box& box : *side) {
      if (box.score >= threshold + kWaveringMax) certain.push_back(box);
      if (box.score < threshold + kUsualScoreMargin) doubtful.push_back(box);
    }
  for (std::vector<Box>* side : {&reference, &result})
    std::erase_if(*side, [&](const Box& box) { return has_place_of(places_, box) && !has_place_of(certain, box); });
  std::erase_if(places_, [&](const Box& place) { return has_place_of(doubtful, place); });
  places_.insert(places_.end(), doubtful.begin(), doubtful.end());
  if (std::ssize(places_) > kPlacesMax) places_.erase(places_.begin(), places_.end() - kPlacesMax);
}

}  // namespace tideline::budget
