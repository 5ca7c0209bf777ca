// Small pictures of one colour, for tests.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <gtest/gtest.h>
#include <zlib.h>

#include "core/platform/files.h"

namespace tideline::train {

// A PNG of side * side pixels.
inline std::string png_of(std::uint8_t red, std::uint8_t green, std::uint8_t blue, std::uint32_t side = 8) {
  const auto number = [](std::uint32_t value) {
    std::string text;
    for (int shift = 24; shift >= 0; shift -= 8) text += static_cast<char>(value >> shift & 0xff);
    return text;
  };
  const auto chunk = [&](const std::string& type, const std::string& data) {
    const std::string body = type + data;
    const auto crc = crc32(0, reinterpret_cast<const Bytef*>(body.data()), static_cast<uInt>(body.size()));
    return number(static_cast<std::uint32_t>(data.size())) + body + number(static_cast<std::uint32_t>(crc));
  };
  std::string rows;
  for (std::uint32_t y = 0; y < side; ++y) {
    rows += '\0';
    for (std::uint32_t x = 0; x < side; ++x) rows += {static_cast<char>(red), static_cast<char>(green), static_cast<char>(blue)};
  }
  uLongf packed_bytes = compressBound(rows.size());
  std::string packed(packed_bytes, '\0');
  EXPECT_EQ(
      compress(reinterpret_cast<Bytef*>(packed.data()), &packed_bytes, reinterpret_cast<const Bytef*>(rows.data()), rows.size()),
      Z_OK);
  packed.resize(packed_bytes);
  constexpr std::string_view kEightBitColour("\x08\x02\x00\x00\x00", 5);
  return "\x89PNG\r\n\x1a\n" + chunk("IHDR", number(side) + number(side) + std::string(kEightBitColour)) + chunk("IDAT", packed) +
         chunk("IEND", "");
}

}  // namespace tideline::train
