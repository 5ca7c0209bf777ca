// PeerGroup: the members of one exchange as one of them sees them. Implementations: over connections (train/run/peers.h), and
// inside one process in tests. Both ends count steps alike: what is sent as a step is received as that step. Belongs to one
// thread.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "core/base/buffer.h"
#include "core/base/result.h"

namespace tideline::train {

class PeerGroup {
 public:
  virtual ~PeerGroup() = default;
  virtual std::size_t rank() const = 0;  // below size()
  virtual std::size_t size() const = 0;
  // Returns when the bytes are on their way, whether or not the receiver waits for them already.
  virtual Status send_bytes(std::size_t to, std::uint32_t step, std::span<const std::byte> bytes) = 0;
  // kDisconnected when that member, or another that it may wait for, is gone; kCorrupt when another step comes.
  virtual Result<Buffer> receive_bytes(std::size_t from, std::uint32_t step) = 0;
  // That member sent what no member may: kCorrupt, and whoever runs the exchange is told.
  virtual Error accuse(std::size_t from, std::string_view what) = 0;

  // float32 numbers.
  Status send(std::size_t to, std::uint32_t step, std::span<const float> numbers) {
    return send_bytes(to, step, std::as_bytes(numbers));
  }
  // As receive_bytes(); kCorrupt also when another number of them comes, or one that is not finite.
  Status receive(std::size_t from, std::uint32_t step, std::span<float> into);
};

}  // namespace tideline::train
