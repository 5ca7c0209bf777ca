// SoundBlock: consecutive samples of a source's sound, mixed to one channel, at the source's own rate. The functions are pure.
//
// In a message (runtime/camera/camera_link.h): u32 rate, u32 lost_ms, u8 follows_gap, and the samples as little-endian float32.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::camera {

// Below telephones, and the highest rate of ultrasound microphones.
inline constexpr std::uint32_t kSourceRateMin = 1000;
inline constexpr std::uint32_t kSourceRateMax = 768'000;
// Longer frames of a codec are divided, so that a block is small beside every queue.
inline constexpr std::size_t kSoundBlockSamplesMax = 4096;
inline constexpr std::size_t kSoundHeadBytes = 9;
inline constexpr std::size_t kSoundMessageBytesMax = kSoundHeadBytes + kSoundBlockSamplesMax * sizeof(float);

struct SoundBlock {
  std::uint32_t rate_hz = 0;
  std::vector<float> samples = {};  // finite; full scale is 1
  std::int64_t taken_ms = 0;        // of the first sample, since 1970
  bool follows_gap = false;         // it does not continue the previous block, or is the first
  std::uint32_t lost_ms = 0;        // the length of that gap; 0: unknown

  double duration_ms() const { return 1e3 * static_cast<double>(samples.size()) / rate_hz; }
  bool operator==(const SoundBlock&) const = default;
};

// Without `taken_ms`, which is the message's number.
std::string sound_bytes(const SoundBlock& block);
// kCorrupt for a rate or a size beyond the limits above, no samples, or one that is not finite.
Result<SoundBlock> parse_sound(std::string_view bytes, std::int64_t taken_ms);

// Takes the sound of a Camera, on the camera's thread. While a call blocks, the source is not read.
class SoundListener {
 public:
  virtual ~SoundListener() = default;
  virtual void take(const SoundBlock& block) = 0;
  // The following blocks are those of this recording, from its start. Only runtime/sound/shared_sound.h calls it.
  virtual void begin_file(const std::string& /*name*/) {}
  // A file is over. Called after its last block.
  virtual void end() = 0;
};

}  // namespace tideline::camera
