#include "net/client/private_line.h"

#include <optional>

#include <fmt/format.h>

#include "core/base/refusals.h"
#include "net/trust/names.h"

namespace tideline {

Result<std::unique_ptr<PrivateLine>> PrivateLine::open(std::shared_ptr<Peer> peer, Role role, const Patience& patience) {
  const auto refusal = [name = peer->name()](std::string_view reason) {
    return Error{ErrorCode::kUnsupported, fmt::format("node '{}' {}", name, reason), ErrorReason::kMissingFeature, name};
  };
  const bool is_dealer = peer->is_dealer();
  if (role == Role::kDealer && !is_dealer) return refusal("is no dealer: start it with `tideline node --dealer`");
  if (role == Role::kServer && is_dealer) return refusal("is a dealer, which must see no weights: use another node as server");
  TIDELINE_TRY(auto channel, peer->open_line(patience));
  std::unique_ptr<PrivateLine> line(new PrivateLine(std::move(peer), std::move(channel)));
  const trust::Identity* const proven = line->channel_->connection().identity();
  if (role == Role::kDealer && proven != nullptr && trust::is_shared(*proven))
    return refusal("has a certificate that is valid for every node; a dealer needs its own");
  return line;
}

PrivateLine::~PrivateLine() { peer_->forget(*channel_); }

Result<std::string> PrivateLine::exchange(wire::FrameType type, wire::FrameType reply_type, std::vector<std::byte>& meta,
                                          std::string_view payload, std::uint64_t reply_bytes, const Patience& patience) {
  const Peer::Waiting waiting = peer_->begin_wait();
  std::optional<CancelToken::Watch> watch;
  if (patience.cancel != nullptr) watch.emplace(patience.cancel->source(), [this] { channel_->shutdown(); });
  const auto failure = [&](const Error& error) {
    return patience.cancelled() ? Error{ErrorCode::kCancelled, "interrupted"} : peer_->explain(error);
  };
  const std::span<const std::byte> sent[] = {std::as_bytes(std::span(payload))};
  const ConstPieces pieces = payload.empty() ? ConstPieces{} : ConstPieces(sent);
  if (const Status left = channel_->send_frame(++last_id_, type, meta, pieces, patience.deadline); !left)
    return failure(left.error());
  Result<Frame> frame = channel_->receive(patience.deadline);
  // Credit is for RUNs only.
  while (frame && frame->header.type == wire::FrameType::kCredit && frame->header.payload_bytes == 0)
    frame = channel_->receive(patience.deadline);
  if (!frame) return failure(frame.error());
  if (frame->header.type == wire::FrameType::kError) {
    TIDELINE_TRY(auto message, wire::decode<wire::ErrorMessage>(frame->meta, frame->header.payload_bytes));
    return std::move(message.error);
  }
  if (frame->header.type != reply_type || frame->header.request_id != last_id_ || frame->header.payload_bytes != reply_bytes)
    return Error{ErrorCode::kCorrupt, fmt::format("node '{}' sent {} with {} bytes instead of {} with {}", peer_->name(),
                                                  wire::to_string(frame->header.type), frame->header.payload_bytes,
                                                  wire::to_string(reply_type), reply_bytes)};
  meta.assign(frame->meta.begin(), frame->meta.end());
  std::string received(reply_bytes, '\0');
  if (received.empty()) return received;
  const std::span<std::byte> into[] = {std::as_writable_bytes(std::span(received))};
  if (const Status read = channel_->receive_payload(*frame, into, patience.deadline); !read) return failure(read.error());
  return received;
}

}  // namespace tideline
