#include "net/wire/piece_messages.h"

#include "net/wire/coding.h"

namespace tideline::wire {

template <class Codec>
void visit(Codec& codec, Ref<Codec, OfferPieces> message) {
  codec.hash(message.hash);
  codec.number(message.total_bytes);
  codec.number(message.offset);
  std::uint64_t offered = 0;
  codec.list(message.pieces, kOfferedPiecesMax, [&offered](Codec& each, auto& piece) {
    each.number(piece.bytes);
    each.require(piece.bytes >= 1 && piece.bytes <= kPieceBytesMax, "has a piece of an impossible size");
    each.hash(piece.hash);
    offered += piece.bytes;
  });
  codec.require(message.total_bytes <= limits::kSegmentBytesMax, "announces too large a segment");
  codec.require(offered > 0 && message.offset <= message.total_bytes && offered <= message.total_bytes - message.offset,
                "has no pieces, or pieces past the end of the segment");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, PiecesHeld> message) {
  codec.number(message.have_bytes);
  codec.flag(message.complete);
  codec.list(message.held, kOfferedPiecesMax, [](Codec& each, auto& is_held) {
    each.number(is_held);
    each.require(is_held <= 1, "has a flag that is neither 0 nor 1");
  });
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, FetchModel> message) {
  // The hub allows 96 bytes each for owner and name.
  constexpr std::size_t kRepositoryBytesMax = 193, kCommitDigits = 40;
  codec.text(message.repository, kRepositoryBytesMax);
  codec.text(message.commit, kCommitDigits);
  codec.hash(message.hash);
  codec.number(message.total_bytes);
  codec.require(message.total_bytes >= 1 && message.total_bytes <= limits::kModelFileBytesMax,
                "has a size that no ONNX file has");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, FetchProgress> message) {
  codec.number(message.have_bytes);
  codec.flag(message.complete);
}

template <>
bool fits_payload(const OfferPieces& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

template <>
bool fits_payload(const PiecesHeld& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

template <>
bool fits_payload(const FetchModel& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

template <>
bool fits_payload(const FetchProgress& /*message*/, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}

TIDELINE_WIRE_CODING(OfferPieces);
TIDELINE_WIRE_CODING(PiecesHeld);
TIDELINE_WIRE_CODING(FetchModel);
TIDELINE_WIRE_CODING(FetchProgress);

}  // namespace tideline::wire
