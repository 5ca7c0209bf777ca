// For tests: a checkpoint as the programs wrote it that did not say whose a worker's state is. Reads the bytes by
// docs/internals/stored-formats.md alone, so that it shares nothing with the reader it tests.
#pragma once

#include <cstring>
#include <string>

#include <gtest/gtest.h>

#include "net/wire/messages.h"

namespace tideline::train {

// `bytes`: version 2.
inline std::string as_version_1(const std::string& bytes) {
  std::size_t at = 0;
  const auto number = [&] {
    std::uint64_t value = 0;
    std::memcpy(&value, bytes.data() + at, sizeof value);
    at += sizeof value;
    return value;
  };
  std::string older = bytes.substr(0, 8);
  at += 8;
  EXPECT_EQ(number(), 2U);
  older += std::string("\1\0\0\0\0\0\0\0", 8);
  std::size_t copied = at;
  at += number();      // job
  (void)number();      // round
  at += number() * 4;  // model
  at += number();      // state of the coordinator's part
  const std::uint64_t workers = number();
  older.append(bytes, copied, at - copied);
  for (std::uint64_t worker = 0; worker < workers; ++worker) {
    const std::uint64_t size = number();
    const std::uint64_t left = size == 0 ? 0 : size - 8;
    older.append(reinterpret_cast<const char*>(&left), sizeof left);
    if (size > 0) {
      EXPECT_EQ(number(), worker);
    }
    older.append(bytes, at, left + 8);  // and the bytes that it moved
    at += left + 8;
  }
  older.append(bytes, at, bytes.size() - at - 4);
  const std::uint32_t crc = wire::crc32c(std::as_bytes(std::span(older)));
  return older.append(reinterpret_cast<const char*>(&crc), sizeof crc);
}

}  // namespace tideline::train
