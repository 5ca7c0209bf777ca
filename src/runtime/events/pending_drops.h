// A node's result carries the number of frames that were dropped before it. Until there is one, the stream's state reports them,
// so that a camera without any results does not look healthy.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace tideline {

// `counts`: an encoded SourceCounts, which may be empty.
void append_pending_drops(std::uint64_t frames, std::vector<std::byte>& counts);

// Counts each frame once. Both functions return how many are new. Not thread-safe.
class PendingDrops {
 public:
  // REQUIRES: no result came with these counts, since it could be newer than they are.
  std::uint32_t take_counts(std::span<const std::byte> counts);
  std::uint32_t take_result(std::uint32_t dropped);

 private:
  std::uint32_t counted_ = 0;  // since the last result
};

}  // namespace tideline
