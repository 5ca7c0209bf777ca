// The one rule for whether an event is news: by its age, whatever has delayed it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace tideline::answers {

// Longer than a slow model, a fail-over and a broker's restart together.
inline constexpr std::chrono::milliseconds kNewsAge = std::chrono::minutes(1);

// `valid_for`: how long a sensor's result is its present state, if it reports rarely.
inline bool is_old(std::int64_t taken_ms, std::int64_t now_ms, std::chrono::milliseconds valid_for = {}) {
  return now_ms - taken_ms > std::max(kNewsAge, valid_for).count();
}

}  // namespace tideline::answers
