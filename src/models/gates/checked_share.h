// Which of a gate's answers are computed all the same, to see whether they are right.
#pragma once

#include <cmath>
#include <cstdint>
#include <numbers>

namespace tideline {

// Whether the n-th answer is one of that share: the fractional parts of multiples of the golden ratio fall evenly everywhere, and
// in step with nothing that a camera sees.
inline bool is_checked(std::uint64_t n, double share) {
  const double product = static_cast<double>(n % 1'000'000'000) / std::numbers::phi;
  return product - std::floor(product) < share;
}

}  // namespace tideline
