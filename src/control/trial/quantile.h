// Exact quantiles of a trial's samples.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <vector>

namespace tideline::fleet {

// Nearest rank; 0 without values.
inline double quantile(std::vector<double> values, double share) {
  if (values.empty()) return 0;
  const auto size = static_cast<std::ptrdiff_t>(values.size());
  const auto rank = static_cast<std::ptrdiff_t>(std::ceil(share * static_cast<double>(size)));
  const auto at = values.begin() + std::clamp<std::ptrdiff_t>(rank, 1, size) - 1;
  std::nth_element(values.begin(), at, values.end());
  return *at;
}

}  // namespace tideline::fleet
