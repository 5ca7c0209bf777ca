// The messages with which an upload leaves out the pieces that a node holds (docs/internals/uploads.md). As net/wire/messages.h.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "net/wire/messages.h"

namespace tideline::wire {

// An interrupted upload loses less than one piece to the next file with the same weights.
inline constexpr std::uint32_t kPieceBytesMax = 64U << 10U;
// They fit into one meta, also inside FORWARD. One message makes a node copy 64 MiB at most.
inline constexpr std::size_t kOfferedPiecesMax = 1024;

struct Piece {
  std::uint32_t bytes = 0;  // 1 to kPieceBytesMax
  Sha256 hash;
  bool operator==(const Piece&) const = default;
};

// Describes consecutive pieces of a segment, from `offset` on. The response is PIECES_HELD.
struct OfferPieces {
  static constexpr FrameType kType = FrameType::kOfferPieces;
  Sha256 hash;  // these two as in PutSegment
  std::uint64_t total_bytes = 0;
  std::uint64_t offset = 0;
  std::vector<Piece> pieces;  // at least one
  bool operator==(const OfferPieces&) const = default;
};

struct PiecesHeld {
  static constexpr FrameType kType = FrameType::kPiecesHeld;
  std::uint64_t have_bytes = 0;  // these two as in SegmentProgress
  bool complete = false;
  // For each offered piece: 1 if the node adds it by itself, else 0. Empty if `have_bytes` is outside the offer.
  std::vector<std::uint8_t> held;
  bool operator==(const PiecesHeld&) const = default;
};

// Asks a node to get a public file of the model hub by itself, and to hold its pieces. The response is FETCH_PROGRESS, and the
// caller repeats the request until that is complete.
struct FetchModel {
  static constexpr FrameType kType = FrameType::kFetchModel;
  std::string repository;  // OWNER/NAME
  std::string commit;
  Sha256 hash;
  std::uint64_t total_bytes = 0;
  bool operator==(const FetchModel&) const = default;
};

struct FetchProgress {
  static constexpr FrameType kType = FrameType::kFetchProgress;
  std::uint64_t have_bytes = 0;
  bool complete = false;
  bool operator==(const FetchProgress&) const = default;
};

template <>
bool fits_payload(const OfferPieces&, std::uint64_t);
template <>
bool fits_payload(const PiecesHeld&, std::uint64_t);
template <>
bool fits_payload(const FetchModel&, std::uint64_t);
template <>
bool fits_payload(const FetchProgress&, std::uint64_t);

}  // namespace tideline::wire
