// Ages of repeated results, between the clock's unit and the milliseconds of settings and messages.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "core/base/cache_rules.h"
#include "core/base/units.h"

namespace tideline {

// Stored requests may have no maximum age (0); their results expire too.
inline Nanos max_age_or_default(std::uint32_t max_age_ms) {
  return std::chrono::milliseconds(max_age_ms > 0 ? max_age_ms : kMaxAgeDefaultMs);
}

// Rounded down.
inline std::uint32_t whole_ms(Nanos age) {
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(age / std::chrono::milliseconds(1), 0, kMaxAgeLimitMs));
}

}  // namespace tideline
