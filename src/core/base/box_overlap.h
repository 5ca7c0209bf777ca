// The overlap of two axis-aligned boxes. Pure.
#pragma once

#include <algorithm>

namespace tideline {

// `Corners` has the members x1, y1, x2 and y2, and their type is that of the arithmetic and of the result. Returns 0 if the boxes
// share no area.
template <class Corners>
auto intersection_over_union(const Corners& a, const Corners& b) -> decltype(a.x1) {
  const auto width = std::min(a.x2, b.x2) - std::max(a.x1, b.x1), height = std::min(a.y2, b.y2) - std::max(a.y1, b.y1);
  if (width <= 0 || height <= 0) return 0;
  const auto common = width * height;
  const auto all = (a.x2 - a.x1) * (a.y2 - a.y1) + (b.x2 - b.x1) * (b.y2 - b.y1) - common;
  return all > 0 ? common / all : 0;
}

}  // namespace tideline
