// What a request costs a node beyond the run of its blocks. Pure.
#pragma once

#include <algorithm>

namespace tideline::fleet {

// Processor time to receive, queue and answer one request, as measured on a server core.
inline constexpr double kRequestHandlingMs = 0.12;
// Of a run's time, what the default profile margin already reserves for that.
inline constexpr double kHandlingInMargin = 0.05;

// 0 for a node that runs nothing.
inline double with_handling_ms(double compute_ms) {
  return compute_ms > 0 ? compute_ms + std::max(0.0, kRequestHandlingMs - kHandlingInMargin * compute_ms) : 0;
}

}  // namespace tideline::fleet
