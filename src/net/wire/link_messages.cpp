#include "net/wire/link_messages.h"

#include "net/wire/coding.h"

namespace tideline::wire {

static_assert(std::chrono::milliseconds(kWatchHoldMsMax) < limits::kForwardTimeout);

template <class Codec>
void visit(Codec& codec, Ref<Codec, SessionControl> message) {
  using Action = SessionControl::Action;
  codec.number(message.action);
  codec.require(message.action >= Action::kAttach && message.action <= Action::kCancel, "has an unknown action");
  for (auto& byte : message.session.bytes) codec.number(byte);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, WatchStatus> message) {
  codec.number(message.hold_ms);
  codec.require(message.hold_ms <= kWatchHoldMsMax, "asks to be held for too long");
}

template <>
bool fits_payload(const SessionControl& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

template <>
bool fits_payload(const WatchStatus& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

TIDELINE_WIRE_CODING(SessionControl);
TIDELINE_WIRE_CODING(WatchStatus);

}  // namespace tideline::wire
