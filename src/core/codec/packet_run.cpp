#include "core/codec/packet_run.h"

#include <bit>
#include <cstring>
#include <random>
#include <utility>

#include "core/base/refusals.h"

namespace tideline {
namespace {

static_assert(std::endian::native == std::endian::little, "numbers are copied as they are");
constexpr std::size_t kRunAt = 4, kNumberAt = 12;

}  // namespace

std::string PacketRun::head(std::string_view format, Position position) {
  std::string bytes(format);
  bytes.resize(kHeadBytes);
  std::memcpy(&bytes[kRunAt], &position.run, sizeof position.run);
  std::memcpy(&bytes[kNumberAt], &position.number, sizeof position.number);
  return bytes;
}

PacketRun::Position PacketRun::begin_encoding() {
  if (next_ != 0) return {run_, std::exchange(next_, 0)};
  std::random_device random;
  return {std::uniform_int_distribution<std::uint64_t>()(random), 0};
}

Result<PacketRun::Position> PacketRun::begin_decoding(std::string_view packet) {
  Position position;
  std::memcpy(&position.run, &packet[kRunAt], sizeof position.run);
  std::memcpy(&position.number, &packet[kNumberAt], sizeof position.number);
  if (!position.is_key() && (position.run != run_ || position.number != next_))
    return video_gap("an earlier frame of the stream is missing");
  restart();
  return position;
}

void PacketRun::finish(Position position) {
  run_ = position.run;
  next_ = position.number + 1;
}

}  // namespace tideline
