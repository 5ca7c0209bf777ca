// Arithmetic of wire::Share.
#pragma once

#include <algorithm>

#include "net/wire/messages.h"

namespace tideline::wire {

// What a node reserves for two stages of one session.
inline Share larger_share(const Share& a, const Share& b) {
  return {.compute_ppm = std::max(a.compute_ppm, b.compute_ppm),
          .burst_ms = std::max(a.burst_ms, b.burst_ms),
          .link_bytes_per_s = std::max(a.link_bytes_per_s, b.link_bytes_per_s),
          .link_total_bytes_per_s = std::max(a.link_total_bytes_per_s, b.link_total_bytes_per_s)};
}

}  // namespace tideline::wire
