#include "models/output/priors.h"

#include <algorithm>
#include <cmath>

namespace tideline {
namespace {

// Of one cell: width and height.
std::vector<std::array<double, 2>> sizes_of(const PriorMap& map) {
  if (!map.sizes.empty()) return map.sizes;
  static const std::vector<PriorKind> kUsual{PriorKind::kMin, PriorKind::kMax, PriorKind::kRatios};
  std::vector<std::array<double, 2>> sizes;
  for (const PriorKind kind : map.order.empty() ? kUsual : map.order) {
    if (kind == PriorKind::kMin) sizes.push_back({map.min, map.min});
    if (kind == PriorKind::kMax && map.max > 0) sizes.push_back({std::sqrt(map.min * map.max), std::sqrt(map.min * map.max)});
    if (kind != PriorKind::kRatios) continue;
    for (const double ratio : map.ratios) {
      sizes.push_back({map.min * std::sqrt(ratio), map.min / std::sqrt(ratio)});
      sizes.push_back({map.min / std::sqrt(ratio), map.min * std::sqrt(ratio)});
    }
  }
  return sizes;
}

Prior clipped(const Prior& prior, PriorClip clip, double width, double height) {
  switch (clip) {
    case PriorClip::kNone: return prior;
    case PriorClip::kSize: return {prior.cx, prior.cy, std::min(prior.width, width), std::min(prior.height, height)};
    case PriorClip::kCentre:
      return {std::min(prior.cx, width), std::min(prior.cy, height), std::min(prior.width, width),
              std::min(prior.height, height)};
    case PriorClip::kCorners: break;
  }
  const double x1 = std::clamp(prior.cx - prior.width / 2, 0.0, width);
  const double x2 = std::clamp(prior.cx + prior.width / 2, 0.0, width);
  const double y1 = std::clamp(prior.cy - prior.height / 2, 0.0, height);
  const double y2 = std::clamp(prior.cy + prior.height / 2, 0.0, height);
  return {(x1 + x2) / 2, (y1 + y2) / 2, x2 - x1, y2 - y1};
}

}  // namespace

std::vector<Prior> priors_of(const OutputStep& step) {
  const double width = step.size[0];
  const double height = step.size[1];
  std::vector<Prior> priors;
  for (const PriorMap& map : step.priors) {
    const std::vector<std::array<double, 2>> sizes = sizes_of(map);
    for (std::uint32_t j = 0; j < map.cells[1]; ++j)
      for (std::uint32_t i = 0; i < map.cells[0]; ++i) {
        const double cx = map.step[0] > 0 ? (i + 0.5) * map.step[0] : (i + 0.5) / map.cells[0] * width;
        const double cy = map.step[1] > 0 ? (j + 0.5) * map.step[1] : (j + 0.5) / map.cells[1] * height;
        for (const auto& [w, h] : sizes) priors.push_back(clipped({cx, cy, w, h}, map.clip, width, height));
      }
  }
  return priors;
}

}  // namespace tideline
