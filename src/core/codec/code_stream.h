// CodeStream: one end of a stream of a bottleneck's codes, each range-coded against a moving mean of the earlier ones
// (docs/internals/codecs.md#streams-of-codes). It is lossless, and its state follows from the packets alone. Integer arithmetic
// only. Not thread-safe.
//
// A packet: the head of a PacketRun with the format "TLD" and the version 1 | u32 size | the range packing of the residuals, of
// that size | zeros, up to the size of an encoded tensor's head.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/buffer.h"
#include "core/codec/packet_run.h"
#include "core/tensor/tensor.h"

namespace tideline {

// Whether a stream can carry such tensors.
bool is_streamable_code(DType dtype, std::span<const std::int64_t> shape);
bool is_code_packet(std::string_view bytes);

class CodeStream {
 public:
  // Nothing if the packet would be larger than the values; the run then ends. A code that is unlike the earlier ones starts a
  // run. REQUIRES: is_streamable_code() as int8, and as many values as the shape says.
  std::optional<std::string> encode(std::span<const std::int64_t> shape, std::span<const std::byte> values);
  // The next packet starts a run.
  void restart() { run_.restart(); }

  // The values. video_gap() if an earlier packet is missing; kCorrupt if it is no code of that shape.
  Result<Buffer> decode(std::span<const std::int64_t> shape, std::string_view packet);

 private:
  void remember(PacketRun::Position position, std::span<const std::int64_t> shape, std::span<const std::byte> values);

  PacketRun run_;
  std::vector<std::int64_t> shape_;
  std::vector<std::int16_t> means_;  // in 256ths, one for each value
};

}  // namespace tideline
