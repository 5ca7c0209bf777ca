// The capability of nodes that publish the events of a multi-view group.
#pragma once

#include <cstdint>

namespace tideline::wire {

// StartStream::sinks beside StartStream::moment_age_ms.
inline constexpr std::uint64_t kCapGroupSinks = std::uint64_t{1} << 57U;

}  // namespace tideline::wire
