// Which of several image files stands for all in a plan. The first may be black, and a fraction of the usual size.
#pragma once

#include <algorithm>
#include <vector>

#include "core/base/units.h"

namespace tideline {

// The position of the first size within a fifth of the median. REQUIRES: there is one size at least.
inline std::size_t typical_image(const std::vector<Bytes>& sizes) {
  std::vector<Bytes> sorted = sizes;
  std::ranges::sort(sorted);
  const Bytes median = sorted[sorted.size() / 2];
  const auto is_typical = [&](Bytes size) { return std::max(size, median) - std::min(size, median) <= median / 5; };
  return static_cast<std::size_t>(std::ranges::find_if(sizes, is_typical) - sizes.begin());
}

}  // namespace tideline
