// A part of a file.
#pragma once

#include <cstdint>

namespace tideline {

struct ByteRange {
  std::uint64_t offset = 0;
  std::uint64_t size = 0;
  std::uint64_t end() const { return offset + size; }
  bool operator==(const ByteRange&) const = default;
};

}  // namespace tideline
