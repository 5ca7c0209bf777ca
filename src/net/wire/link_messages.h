// The messages with which sessions share a CONTROL connection, and an idle link stays quiet
// (docs/internals/protocol.md#shared-control-connections). As net/wire/messages.h.
#pragma once

#include <chrono>
#include <cstdint>

#include "net/wire/messages.h"

namespace tideline::wire {

// Between heartbeats while no response is awaited. One exchange is about 300 bytes with its IP headers: 80 MB a month.
inline constexpr std::chrono::seconds kIdleHeartbeatPeriod{10};
inline constexpr std::uint32_t kWatchHoldMsMax = 30'000;

struct SessionControl {
  static constexpr FrameType kType = FrameType::kSession;
  enum class Action : std::uint8_t {
    kAttach = 1,  // this becomes a CONTROL connection of the session too; the response is PONG or ERROR
    kDetach = 2,  // as if that connection had closed
    kCancel = 3,  // the session's RUN with the frame's request id, which ends with ERROR kCancelled or its RESULT
  };
  Action action = Action::kAttach;
  SessionId session;
  bool operator==(const SessionControl&) const = default;
};

// GET_STATUS as a long poll.
struct WatchStatus {
  static constexpr FrameType kType = FrameType::kWatchStatus;
  std::uint32_t hold_ms = 0;
  bool operator==(const WatchStatus&) const = default;
};

template <>
bool fits_payload(const SessionControl&, std::uint64_t);
template <>
bool fits_payload(const WatchStatus&, std::uint64_t);

}  // namespace tideline::wire
