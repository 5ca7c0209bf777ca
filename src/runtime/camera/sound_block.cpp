#include "runtime/camera/sound_block.h"

#include <bit>
#include <cmath>

#include "runtime/camera/little_endian.h"

namespace tideline::camera {

std::string sound_bytes(const SoundBlock& block) {
  std::string bytes(kSoundHeadBytes + block.samples.size() * sizeof(float), '\0');
  put(bytes.data(), block.rate_hz);
  put(bytes.data() + 4, block.lost_ms);
  put(bytes.data() + 8, static_cast<std::uint8_t>(block.follows_gap));
  for (std::size_t i = 0; i < block.samples.size(); ++i)
    put(bytes.data() + kSoundHeadBytes + i * sizeof(float), std::bit_cast<std::uint32_t>(block.samples[i]));
  return bytes;
}

Result<SoundBlock> parse_sound(std::string_view bytes, std::int64_t taken_ms) {
  const auto invalid = [] { return Error{ErrorCode::kCorrupt, "the camera process sent invalid sound"}; };
  // Up to the year 10000, so that sums of times cannot overflow.
  constexpr std::int64_t kTakenMsMax = 253'402'300'800'000;
  if (bytes.size() <= kSoundHeadBytes || bytes.size() > kSoundMessageBytesMax ||
      (bytes.size() - kSoundHeadBytes) % sizeof(float) != 0 || taken_ms < 0 || taken_ms > kTakenMsMax)
    return invalid();
  const auto follows_gap = get<std::uint8_t>(bytes.data() + 8);
  SoundBlock block{.rate_hz = get<std::uint32_t>(bytes.data()),
                   .taken_ms = taken_ms,
                   .follows_gap = follows_gap == 1,
                   .lost_ms = get<std::uint32_t>(bytes.data() + 4)};
  if (block.rate_hz < kSourceRateMin || block.rate_hz > kSourceRateMax || follows_gap > 1) return invalid();
  block.samples.resize((bytes.size() - kSoundHeadBytes) / sizeof(float));
  for (std::size_t i = 0; i < block.samples.size(); ++i) {
    block.samples[i] = std::bit_cast<float>(get<std::uint32_t>(bytes.data() + kSoundHeadBytes + i * sizeof(float)));
    if (!std::isfinite(block.samples[i])) return invalid();
  }
  return block;
}

}  // namespace tideline::camera
