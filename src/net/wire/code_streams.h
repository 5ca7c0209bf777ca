// The capability of nodes that decode a bottleneck's codes as a stream.
#pragma once

#include <cstdint>

namespace tideline::wire {

// In a RUN for a stage with the codec raw+range, one tensor may be a packet of core/codec/code_stream.h.
inline constexpr std::uint64_t kCapCodeStreams = std::uint64_t{1} << 36U;

}  // namespace tideline::wire
