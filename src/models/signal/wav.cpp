#include "models/signal/wav.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <optional>
#include <string_view>

#include <fmt/format.h>

#include "core/base/check.h"
#include "models/signal/channel_mix.h"
#include "models/signal/signal_section.h"

namespace tideline {
namespace {

constexpr std::uint16_t kWavPcm = 1, kWavFloat = 3, kWavALaw = 6, kWavMuLaw = 7, kWavExtensible = 0xfffe;
constexpr float kFullScale16 = 32768;
constexpr std::string_view kConvertHint = "convert it, for example with `ffmpeg -i FILE clip.wav`";

struct WavFormat {
  std::uint16_t encoding = 0;
  std::uint16_t channels = 0;
  std::uint32_t rate = 0;
  std::size_t sample_bytes = 0;
};

Error damaged_wav(std::string_view why) { return Error{ErrorCode::kCorrupt, fmt::format("the WAV file is damaged: {}", why)}; }

template <typename T>
T load_little_endian(std::string_view bytes, std::size_t at, std::size_t count = sizeof(T)) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < count; ++i) value |= std::uint64_t{static_cast<unsigned char>(bytes[at + i])} << (8 * i);
  return static_cast<T>(value);
}

Result<WavFormat> read_wav_format(std::string_view chunk) {
  if (chunk.size() < 16) return damaged_wav("its format chunk is too short");
  WavFormat format{.encoding = load_little_endian<std::uint16_t>(chunk, 0),
                   .channels = load_little_endian<std::uint16_t>(chunk, 2),
                   .rate = load_little_endian<std::uint32_t>(chunk, 4)};
  const auto block_bytes = load_little_endian<std::uint16_t>(chunk, 12);
  const auto bits = load_little_endian<std::uint16_t>(chunk, 14);
  if (format.encoding == kWavExtensible) {
    if (chunk.size() < 40) return damaged_wav("its format chunk is too short");
    format.encoding = load_little_endian<std::uint16_t>(chunk, 24);
  }
  // Samples of 12 or 20 bits fill their bytes from the top, so they read like those of 16 or 24.
  format.sample_bytes = (bits + 7U) / 8;
  const std::size_t bytes = format.sample_bytes;
  const bool is_known = (format.encoding == kWavPcm && bytes >= 1 && bytes <= 4) ||
                        (format.encoding == kWavFloat && (bits == 32 || bits == 64)) ||
                        ((format.encoding == kWavALaw || format.encoding == kWavMuLaw) && bits == 8);
  if (!is_known)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the WAV file has encoding {:#x} with {} bits; expected PCM, float, A-law or mu-law: {}",
                             format.encoding, bits, kConvertHint)};
  if (format.channels == 0 || block_bytes != bytes * format.channels)
    return damaged_wav(fmt::format("{} channels of {} bits do not make a block of {} bytes", format.channels, bits, block_bytes));
  if (format.rate < kSoundRateMin || format.rate > kSoundRateMax)
    return Error{ErrorCode::kUnsupported, fmt::format("the WAV file has a sample rate of {} Hz; expected {} to {}", format.rate,
                                                      kSoundRateMin, kSoundRateMax)};
  return format;
}

// ITU-T G.711, as 16-bit values.
int from_a_law(std::uint8_t code) {
  const int bits = code ^ 0x55, segment = bits >> 4 & 7, mantissa = (bits & 15) << 4;
  const int magnitude = segment == 0 ? mantissa + 8 : (mantissa + 0x108) << (segment - 1);
  return (bits & 0x80) != 0 ? magnitude : -magnitude;
}

int from_mu_law(std::uint8_t code) {
  const int bits = code ^ 0xff;
  const int magnitude = ((((bits & 15) << 3) + 0x84) << (bits >> 4 & 7)) - 0x84;
  return (bits & 0x80) != 0 ? -magnitude : magnitude;
}

double wav_sample(const WavFormat& format, std::string_view data, std::size_t at) {
  const auto first = static_cast<std::uint8_t>(data[at]);
  if (format.encoding == kWavALaw) return from_a_law(first) / 32768.0;
  if (format.encoding == kWavMuLaw) return from_mu_law(first) / 32768.0;
  if (format.encoding == kWavFloat)
    return format.sample_bytes == 4 ? std::bit_cast<float>(load_little_endian<std::uint32_t>(data, at))
                                    : std::bit_cast<double>(load_little_endian<std::uint64_t>(data, at));
  if (format.sample_bytes == 1) return (first - 128) / 128.0;
  const std::uint32_t bits = load_little_endian<std::uint32_t>(data, at, format.sample_bytes) << (32 - 8 * format.sample_bytes);
  return static_cast<std::int32_t>(bits) * 0x1p-31;
}

Result<SoundClip> read_wav_samples(const WavFormat& format, std::string_view data, std::uint32_t channel) {
  // Float files in the range of 32-bit integers exist; anything beyond would overflow the power spectrum.
  constexpr double kSampleMax = 0x1p32;
  const std::size_t count = data.size() / (format.sample_bytes * format.channels);
  if (count > kSignalValuesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the WAV file has {} samples; one request holds at most {}", count, kSignalValuesMax)};
  ChannelMix mix(format.channels == 1 ? 0 : channel);
  if (!mix.accepts(format.channels))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the WAV file has {} channels, and model.yaml has `channel: {}`", format.channels, channel)};
  SoundClip clip{format.rate, std::vector<float>(count)};
  for (std::size_t i = 0; i < count; ++i) {
    const double sample = mix.mix(format.channels, [&](std::size_t c) {
      return wav_sample(format, data, (i * format.channels + c) * format.sample_bytes);
    });
    if (!(std::abs(sample) <= kSampleMax)) return damaged_wav("a sample is not a finite number of a plausible size");
    clip.samples[i] = static_cast<float>(sample);
  }
  mix.end_span();
  clip.channels_cancel = mix.cancels();
  return clip;
}

std::string_view wav_text(std::span<const std::byte> file) { return {reinterpret_cast<const char*>(file.data()), file.size()}; }

}  // namespace

bool is_wav(std::span<const std::byte> file) {
  const std::string_view bytes = wav_text(file);
  return bytes.size() >= 12 && (bytes.starts_with("RIFF") || bytes.starts_with("RF64")) && bytes.substr(8, 4) == "WAVE";
}

Result<SoundClip> decode_wav(std::span<const std::byte> file, std::uint32_t channel) {
  if (!is_wav(file)) return Error{ErrorCode::kUnsupported, fmt::format("expected a WAV file: {}", kConvertHint)};
  std::string_view rest = wav_text(file).substr(12);
  std::optional<WavFormat> format;
  std::optional<std::uint64_t> long_size;  // of the samples in RF64 (EBU Tech 3306)
  while (rest.size() >= 8) {
    const std::string_view id = rest.substr(0, 4);
    const std::size_t size = load_little_endian<std::uint32_t>(rest, 4);
    rest.remove_prefix(8);
    if (id == "data") {
      if (!format) return damaged_wav("its samples come before their format");
      const std::uint64_t bytes = size == UINT32_MAX ? long_size.value_or(size) : size;
      // A recorder that was interrupted, or wrote to a pipe, leaves the size at 0.
      return read_wav_samples(*format, bytes == 0 && !rest.starts_with("LIST") ? rest : rest.substr(0, bytes), channel);
    }
    if (id == "ds64" && std::min(size, rest.size()) >= 16) long_size = load_little_endian<std::uint64_t>(rest, 8);
    if (id == "fmt ") {
      TIDELINE_TRY(format, read_wav_format(rest.substr(0, size)));
    }
    rest.remove_prefix(std::min(size + size % 2, rest.size()));
  }
  return damaged_wav("it has no data chunk");
}

bool fits_16_bits(std::span<const float> samples) {
  return std::ranges::all_of(samples, [](float sample) {
    const float level = sample * kFullScale16;
    return level >= -kFullScale16 && level < kFullScale16 && level == std::rint(level);
  });
}

void round_to_16_bits(std::span<float> samples) {
  for (float& sample : samples) sample = std::rint(sample * kFullScale16) / kFullScale16;
}

Buffer encode_wav(std::span<const float> samples, std::uint32_t rate) {
  TIDELINE_CHECK(samples.size() <= kSignalValuesMax);
  const bool is_pcm = fits_16_bits(samples);
  const std::uint32_t width = is_pcm ? 2 : 4;
  const auto data_bytes = static_cast<std::uint32_t>(width * samples.size());
  Buffer file(kWavHeaderBytes + data_bytes);
  std::byte* next = file.data();
  const auto text = [&](std::string_view id) { next = std::ranges::copy(std::as_bytes(std::span(id)), next).out; };
  const auto number = [&](std::uint32_t value, std::uint32_t bytes) {
    for (std::uint32_t i = 0; i < bytes; ++i) *next++ = static_cast<std::byte>(value >> (8 * i));
  };
  text("RIFF");
  number(data_bytes + 36, 4);
  text("WAVEfmt ");
  number(16, 4);
  number(is_pcm ? kWavPcm : kWavFloat, 2);
  number(1, 2);  // channels
  number(rate, 4);
  number(width * rate, 4);  // bytes a second
  number(width, 2);         // bytes a sample
  number(8 * width, 2);     // bits
  text("data");
  number(data_bytes, 4);
  for (const float sample : samples) {
    if (is_pcm)
      number(static_cast<std::uint32_t>(std::lrint(sample * kFullScale16)), width);
    else
      number(std::bit_cast<std::uint32_t>(std::isnan(sample) ? 0.0F : sample), width);
  }
  return file;
}

}  // namespace tideline
