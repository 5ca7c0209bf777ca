// Numbers in the messages and pieces of this folder: little-endian, whatever the machine.
#pragma once

#include <cstddef>
#include <cstdint>

namespace tideline::camera {

template <typename T>
void put(char* to, T value) {
  for (std::size_t i = 0; i < sizeof(T); ++i) to[i] = static_cast<char>(static_cast<std::uint64_t>(value) >> 8 * i & 0xff);
}

template <typename T>
T get(const char* from) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < sizeof(T); ++i) value |= std::uint64_t{static_cast<unsigned char>(from[i])} << 8 * i;
  return static_cast<T>(value);
}

}  // namespace tideline::camera
