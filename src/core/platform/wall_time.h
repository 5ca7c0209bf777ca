// The time of day, for people and for events: in milliseconds since 1970, by this machine's clock, which may be set at any
// moment. What is waited for or measured goes by MonotonicClock (clock.h). Thread-safe.
#pragma once

#include <cstdint>
#include <string>

namespace tideline {

std::int64_t wall_ms();

// RFC 3339, in UTC: "2026-12-24T08:15:02.120Z".
std::string time_text(std::int64_t ms);

}  // namespace tideline
