#include "train/run/arrivals.h"
#include "core/base/statistics.h"

#include <algorithm>
#include <cmath>
#include <vector>

namespace tideline::train {

std::size_t quorum_of(double part, std::size_t asked) {
  return std::max<std::size_t>(1, static_cast<std::size_t>(std::ceil(part * static_cast<double>(asked) - 1e-9)));
}

std::chrono::nanoseconds close_after(std::span<const std::chrono::nanoseconds> times, double spread) {
  std::vector<double> values;
  for (const auto time : times) values.push_back(static_cast<double>(time.count()));
  const double middle = median(values);
  for (double& value : values) value = std::abs(value - middle);
  const double mad = std::max(median(values), middle / 20);
  constexpr double kLongest = 1e18;  // thirty years
  return std::chrono::nanoseconds(static_cast<std::int64_t>(std::min(middle + spread * mad, kLongest)));
}

}  // namespace tideline::train
