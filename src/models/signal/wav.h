// WAV files in memory. Pure; thread-safe; safe for untrusted bytes.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/buffer.h"
#include "core/base/result.h"

namespace tideline {

// Mono sound; full scale is -1 to 1.
struct SoundClip {
  std::uint32_t rate = 0;
  std::vector<float> samples;
  bool channels_cancel = false;  // in their mean
};

// By the first 12 bytes.
bool is_wav(std::span<const std::byte> file);

// Reads PCM of 8, 16, 24 or 32 bits, floats of 32 or 64 bits, A-law and mu-law; `channel` is as for ChannelMix, and a
// mono file is taken as it is. Data that is shorter than its header says, as programs that write to a pipe leave it, is read to
// its end. kUnsupported names another encoding or file format; kCorrupt for a damaged file or a sample that is not finite;
// kInvalidArgument for more than kSignalValuesMax samples, or too few channels.
Result<SoundClip> decode_wav(std::span<const std::byte> file, std::uint32_t channel = 0);

// Whether 16-bit PCM holds every sample exactly.
bool fits_16_bits(std::span<const float> samples);
// To the steps of 16-bit PCM, without clipping: resampling adds digits to such sound, but no precision.
void round_to_16_bits(std::span<float> samples);

// Mono, without loss: 16-bit PCM if the samples fit, otherwise float32. NaN becomes 0. REQUIRES: at most kSignalValuesMax
// samples.
Buffer encode_wav(std::span<const float> samples, std::uint32_t rate);
inline constexpr std::size_t kWavHeaderBytes = 44;  // of encode_wav()

}  // namespace tideline
