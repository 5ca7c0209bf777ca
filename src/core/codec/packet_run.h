// PacketRun: the order of a stream whose packets refer to earlier ones, at one of its ends. A value.
//
// A packet begins, little-endian: four bytes that name its format | u64 run | u64 number. A run has a random id and starts with a
// key frame, which has the number 0. Any other packet is decoded only directly after its predecessor, so a loss or a repetition
// never gives damaged values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

class PacketRun {
 public:
  static constexpr std::size_t kHeadBytes = 20;
  struct Position {
    std::uint64_t run = 0;
    std::uint64_t number = 0;
    bool is_key() const { return number == 0; }
  };

  // REQUIRES, here and below: `format` has four bytes.
  static bool is_packet(std::string_view bytes, std::string_view format) {
    return bytes.size() > kHeadBytes && bytes.starts_with(format);
  }
  static std::string head(std::string_view format, Position position);

  // The next packet is a key frame.
  void restart() { next_ = 0; }
  // Both begin the coding of one packet, and end the run unless finish() follows. So an error leaves no state in use.
  Position begin_encoding();
  // video_gap() if an earlier packet is missing; the run then goes on. REQUIRES: is_packet().
  Result<Position> begin_decoding(std::string_view packet);
  void finish(Position position);

 private:
  std::uint64_t run_ = 0;
  std::uint64_t next_ = 0;
};

}  // namespace tideline
