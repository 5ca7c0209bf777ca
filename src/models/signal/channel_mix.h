// ChannelMix: makes one channel of several, and notices when they cancel. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace tideline {

inline constexpr std::uint32_t kSoundChannelsMax = 256;
inline constexpr std::string_view kChannelsCancel =
    "the channels cancel in their mean, as if one were inverted: choose one with `channel: 1` in the input section of model.yaml";

class ChannelMix {
 public:
  // `channel` counts from 1. 0: the mean, as librosa and most training code take it.
  explicit ChannelMix(std::uint32_t channel) : channel_(channel) {}

  bool accepts(std::size_t channels) const { return channels >= 1 && channel_ <= channels; }

  // `sample(c)` is that of channel c, from 0. REQUIRES: accepts(channels).
  template <typename Sample>
  double mix(std::size_t channels, const Sample& sample) {
    if (channel_ > 0 || channels == 1) return sample(channel_ > 0 ? channel_ - 1 : 0);
    double sum = 0;
    for (std::size_t c = 0; c < channels; ++c) {
      const double value = sample(c);
      sum += value;
      apart_ += value * value;
    }
    together_ += sum * sum;
    if (++samples_ == kSpanSamples) end_span();
    return sum / static_cast<double>(channels);
  }

  // Judges the samples of an incomplete span too: call it at the end of a recording.
  void end_span() {
    cancels_ = cancels_ || (samples_ >= kSpanSamplesMin && together_ < kCancelledShare * apart_);
    together_ = apart_ = 0;
    samples_ = 0;
  }
  // Whether the channels have cancelled in any span so far.
  bool cancels() const { return cancels_; }

 private:
  // Long enough that unrelated channels, whose sum has the energy of its terms, never lose 13 dB by chance.
  static constexpr std::size_t kSpanSamples = 16384, kSpanSamplesMin = 256;
  static constexpr double kCancelledShare = 0.05;

  std::uint32_t channel_;
  double together_ = 0;  // the energy of the sum, in this span
  double apart_ = 0;     // the sum of the energies
  std::size_t samples_ = 0;
  bool cancels_ = false;
};

}  // namespace tideline
