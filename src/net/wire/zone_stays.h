// The capability of nodes that track visits with a minimum stay.
#pragma once

#include <cstdint>

namespace tideline::wire {

// Zones with `min_stay` in a stream's format (runtime/events/stream_format.h).
inline constexpr std::uint64_t kCapZoneStays = std::uint64_t{1} << 53U;

}  // namespace tideline::wire
