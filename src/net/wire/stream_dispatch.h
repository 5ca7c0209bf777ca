// The capability of nodes that dispatch the frames of their streams by a plan's terms.
#pragma once

#include <cstdint>

namespace tideline::wire {

// `dispatch` in a stream's program (runtime/events/task.proto).
inline constexpr std::uint64_t kCapStreamDispatch = std::uint64_t{1} << 55U;

}  // namespace tideline::wire
