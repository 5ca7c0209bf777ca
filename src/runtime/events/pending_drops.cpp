#include "runtime/events/pending_drops.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include <task.pb.h>

namespace tideline {

void append_pending_drops(std::uint64_t frames, std::vector<std::byte>& counts) {
  proto::SourceCounts message;
  message.set_pending_drops(
      static_cast<std::uint32_t>(std::min<std::uint64_t>(frames, std::numeric_limits<std::uint32_t>::max())));
  // Protobuf merges messages that follow each other.
  const std::string text = message.SerializeAsString();
  const auto bytes = std::as_bytes(std::span(text));
  counts.insert(counts.end(), bytes.begin(), bytes.end());
}

std::uint32_t PendingDrops::take_counts(std::span<const std::byte> counts) {
  proto::SourceCounts message;
  if (counts.empty() || !message.ParseFromArray(counts.data(), static_cast<int>(counts.size()))) return 0;
  const std::uint32_t before = std::exchange(counted_, std::max(counted_, message.pending_drops()));
  return counted_ - before;
}

std::uint32_t PendingDrops::take_result(std::uint32_t dropped) { return dropped - std::min(dropped, std::exchange(counted_, 0)); }

}  // namespace tideline
