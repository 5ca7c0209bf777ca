// The heartbeats of a CONTROL connection on which no response is awaited (docs/internals/protocol.md). It is *in use* while one
// of its sessions has asked for more than the node's status. Otherwise nothing depends on the node, and the long poll of that
// status still notices its loss. Pure functions.
#pragma once

#include <algorithm>
#include <chrono>

#include "core/base/units.h"
#include "net/wire/link_messages.h"

namespace tideline::wire {

// It costs 5 MB a month, and is shorter than the life of a NAT mapping.
inline constexpr std::chrono::seconds kUnusedHeartbeatPeriodMax{120};

// Whether that frame on a DATA connection puts its session in use.
constexpr bool is_use(FrameType type) {
  return type != FrameType::kGetStatus && type != FrameType::kWatchStatus && type != FrameType::kGoodbye;
}

// Until the next heartbeat. `unused`: from the connection's last use, or its start, to the last heartbeat; may be negative.
constexpr Nanos idle_heartbeat_period(Nanos unused) {
  return std::clamp<Nanos>(unused, kIdleHeartbeatPeriod, kUnusedHeartbeatPeriodMax);
}

}  // namespace tideline::wire
