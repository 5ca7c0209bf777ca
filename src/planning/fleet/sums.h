// What the sums over times of this folder share.
#pragma once

#include <cmath>
#include <cstdint>

namespace tideline::fleet {

inline constexpr double kMsPerS = 1e3;
// Sums of the same numbers in another order differ by less.
inline constexpr double kRounding = 1e-9;
// The place of a model that is not there.
inline constexpr std::uint32_t kNoModel = 0xffffffff;

// With nine digits, so that the units of the file and the order of a sum break no ties.
inline double coarse(double value) {
  int exponent = 0;
  const double mantissa = std::frexp(value, &exponent);
  return std::ldexp(std::round(std::ldexp(mantissa, 30)), exponent - 30);
}

}  // namespace tideline::fleet
