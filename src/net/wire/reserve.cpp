#include "net/wire/reserve.h"

#include "net/wire/stored_coding.h"

namespace tideline::wire {

std::uint64_t account_of(const SessionId& session) {
  return load_le<std::uint64_t>(std::as_bytes(std::span(session.bytes)).data());
}

SessionId new_session_in(std::uint64_t account) {
  SessionId session = random_session_id();
  if (account != 0) store_le(std::as_writable_bytes(std::span(session.bytes)).data(), account);
  return session;
}

std::uint64_t account_named(std::string_view name) {
  const Sha256 hash = sha256(name);
  return load_le<std::uint64_t>(std::as_bytes(std::span(hash.bytes)).data());
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Reserve> message) {
  for (auto& byte : message.session.bytes) codec.number(byte);
  codec.list(message.path, limits::kForwardHopsMax, [](Codec& each, auto& node) { each.name(node); });
  codec.number(message.epoch);
  codec.list(message.stages, limits::kPlanStagesMax, [](Codec& each, auto& stage) {
    each.number(stage.id);
    bool has_share = stage.share != Share{};
    each.flag(has_share);
    if (has_share) visit_share<Codec>(each, stage.share, true);
  });
  visit_optional(codec, message.claim, visit_claim<Codec>);
}

template <>
bool fits_payload(const Reserve& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

TIDELINE_WIRE_CODING(Reserve);

}  // namespace tideline::wire
