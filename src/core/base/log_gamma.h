// The logarithm of the gamma function. Unlike std::lgamma, which writes the global `signgam`, it is thread-safe.
#pragma once

#include <cmath>

namespace tideline {

inline double log_gamma(double x) {
  int sign = 0;
  return ::lgamma_r(x, &sign);
}

}  // namespace tideline
