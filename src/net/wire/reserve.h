// A task's account on a node, and the message that changes its reservation (docs/internals/protocol.md#shares). As
// net/wire/messages.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/wire/stream_messages.h"

namespace tideline::wire {

// The first half of a session's id is its account. The sessions of one account share a reservation.
std::uint64_t account_of(const SessionId& session);
// The other half is random. With account 0 all of it is, so the session has an account of its own.
SessionId new_session_in(std::uint64_t account);
// The same name gives the same account in every process.
std::uint64_t account_named(std::string_view name);

// Gives installed stages other shares. It travels on CONTROL connections, and the response is PONG or ERROR.
struct Reserve {
  static constexpr FrameType kType = FrameType::kReserve;
  struct Stage {
    std::uint32_t id = 0;
    Share share = {};  // may be empty
    bool operator==(const Stage&) const = default;
  };
  SessionId session = {};
  std::vector<std::string> path = {};  // the nodes after the receiver, up to theirs
  std::uint64_t epoch = 0;
  std::vector<Stage> stages = {};
  std::optional<FleetClaim> claim = {};  // The receiver checks it, and does not pass it on.
  bool operator==(const Reserve&) const = default;
};

template <>
bool fits_payload(const Reserve&, std::uint64_t);

}  // namespace tideline::wire
