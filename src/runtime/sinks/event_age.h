// The one rule for whether an event is news: by its age, whatever has delayed it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace tideline::answers {

// Longer than a slow model, a fail-over and a broker's restart together.
inline constexpr std::chrono::milliseconds kNewsAge = std::chrono::minutes(1);

// `usual_pause`: of a sensor. One that reports rarely has no newer result for that long.
inline bool is_old(std::int64_t taken_ms, std::int64_t now_ms, std::chrono::milliseconds usual_pause = {}) {
  return now_ms - taken_ms > std::max(kNewsAge, 2 * usual_pause).count();
}

}  // namespace tideline::answers
