// CRC-32C by ISA-L, which chooses the processor's instructions at run time.
#include <algorithm>

#include <isa-l/crc.h>

#include "net/wire/messages.h"

namespace tideline::wire {

std::uint32_t crc32c(std::span<const std::byte> bytes, std::uint32_t seed) {
  constexpr std::size_t kPieceBytes = std::size_t{1} << 30;  // the library counts in int
  std::uint32_t crc = ~seed;
  for (std::size_t at = 0; at < bytes.size(); at += kPieceBytes)
    crc = crc32_iscsi(reinterpret_cast<unsigned char*>(const_cast<std::byte*>(bytes.data() + at)),
                      static_cast<int>(std::min(kPieceBytes, bytes.size() - at)), crc);
  return ~crc;
}

}  // namespace tideline::wire
