// The compact form of a frame's head, for small frames (docs/internals/protocol.md#compact-frames). It has no padding, and of the
// request id and the meta only the bytes that differ from the previous compact frame of the same type and direction.
//
//   CompactHeads sent, received;
//   sent.encode(header, meta, bytes);
//   sent.commit();
//   TIDELINE_TRY(const CompactHeads::Head head, received.decode(bytes));
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "net/wire/messages.h"

namespace tideline::wire {

// The part of a head that gives the lengths.
inline constexpr std::size_t kCompactPrefixBytes = 7;
// Each end keeps one meta for each type.
inline constexpr std::size_t kCompactMetaBytesMax = 1024;
// Above this the standard head is under 2 % of the frame, and its alignment speeds up copies.
inline constexpr std::size_t kCompactPayloadBytesMax = 8192;

// By the first byte of a frame.
bool is_compact(std::byte first);
// Whether a frame with these lengths has a compact form.
bool fits_compact(const FrameHeader& header);

struct CompactSizes {
  std::size_t head_bytes = 0;  // with the prefix
  std::size_t payload_bytes = 0;
};
// kCorrupt for an unknown type or a length over its limit.
Result<CompactSizes> compact_sizes(std::span<const std::byte, kCompactPrefixBytes> prefix);

// The history of one direction of a connection. An exception leaves it unchanged. Not thread-safe.
class CompactHeads {
 public:
  // Appends the head to `out`. Later heads refer to it only after commit(). REQUIRES: fits_compact(header), and `meta` has
  // header.meta_bytes.
  void encode(const FrameHeader& header, std::span<const std::byte> meta, std::vector<std::byte>& out);
  // The last encoded head was sent. Once for each.
  void commit() noexcept { replaced_->swap(next_); }

  struct Head {
    FrameHeader header;               // without checksums
    std::span<const std::byte> meta;  // valid until the next call
  };
  // `head` has exactly CompactSizes::head_bytes. kCorrupt, after which no later head can be decoded.
  Result<Head> decode(std::span<const std::byte> head);

 private:
  // The request id, then the meta.
  using Fields = std::vector<std::byte>;
  std::map<FrameType, Fields> previous_;
  Fields next_;
  Fields* replaced_ = nullptr;  // by next_, in previous_
};

}  // namespace tideline::wire
