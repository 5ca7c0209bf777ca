// The head of a result in a node's store. Values; the decoder checks its input as those of net/wire/messages.h do.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "net/wire/stream_messages.h"

namespace tideline::wire {

struct StoredResult {
  StreamAnswer answer;
  std::uint64_t run = 0;       // 0 in old rows
  std::uint64_t checksum = 0;  // of the payload; the same
  bool operator==(const StoredResult&) const = default;
};

Status encode_stored(const StoredResult& result, std::vector<std::byte>& head);
Result<StoredResult> decode_stored(std::span<const std::byte> head, std::uint64_t payload_bytes);

}  // namespace tideline::wire
