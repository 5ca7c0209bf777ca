// Exact quantiles of a sample.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace tideline {

// A rule gives the position of quantile q among n sorted values, counted from 0. The rules differ most for small samples.
enum class QuantileRule : std::uint8_t {
  kLinear,       // q (n - 1), interpolated between the two neighbours
  kLower,        // q (n - 1), rounded down
  kNearest,      // q (n - 1), rounded to the nearest position, and up from a half
  kNearestRank,  // ceil(q n) - 1: the first value such that at least q n values are no greater
  kNextRank,     // floor(q n): the first value such that more than q n values are no greater
};

// Reorders `values`. Returns 0 for an empty sample. REQUIRES: 0 <= q <= 1.
template <class Number>
double quantile_in_place(std::vector<Number>& values, double q, QuantileRule rule) {
  if (values.empty()) return 0;
  const auto count = static_cast<double>(values.size());
  double position = q * (count - 1);
  if (rule == QuantileRule::kNearest) position += 0.5;
  if (rule == QuantileRule::kNearestRank) position = std::ceil(q * count) - 1;
  if (rule == QuantileRule::kNextRank) position = q * count;
  const auto at = values.begin() + static_cast<std::ptrdiff_t>(std::clamp(position, 0.0, count - 1));
  std::nth_element(values.begin(), at, values.end());
  const double low = *at;
  if (rule != QuantileRule::kLinear || at + 1 == values.end()) return low;
  const double high = *std::min_element(at + 1, values.end());
  return low + (position - std::floor(position)) * (high - low);
}

// Does the same with a copy of the sample.
inline double quantile(std::vector<double> values, double q, QuantileRule rule) { return quantile_in_place(values, q, rule); }

}  // namespace tideline
