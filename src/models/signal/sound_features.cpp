#include "models/signal/sound_features.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <memory>
#include <numbers>
#include <numeric>
#include <vector>

#include <kiss_fftr.h>

#include "core/base/check.h"

namespace tideline {
namespace {

double mel_of(double hz) { return 1127 * std::log1p(hz / 700); }
float floored_log(float energy) { return std::log(std::max(energy, std::numeric_limits<float>::epsilon())); }

std::vector<float> taper_weights(const SoundFeatures& features) {
  std::vector<float> weights(features.frame, 1);
  for (std::size_t i = 0; i < weights.size(); ++i) {
    const double cosine = std::cos(2 * std::numbers::pi * static_cast<double>(i) / (features.frame - 1));
    switch (features.taper) {
      case FrameTaper::kPovey: weights[i] = static_cast<float>(std::pow(0.5 - 0.5 * cosine, 0.85)); break;
      case FrameTaper::kHann: weights[i] = static_cast<float>(0.5 - 0.5 * cosine); break;
      case FrameTaper::kHamming: weights[i] = static_cast<float>(0.54 - 0.46 * cosine); break;
      case FrameTaper::kBlackman: weights[i] = static_cast<float>(0.42 - 0.5 * cosine + 0.08 * (2 * cosine * cosine - 1)); break;
      case FrameTaper::kRectangular: break;
    }
  }
  return weights;
}

// A triangle over consecutive lines of the spectrum.
struct MelFilter {
  std::size_t first = 0;
  std::vector<float> weights;
};

std::vector<MelFilter> mel_filters(const SoundFeatures& features, double rate) {
  const std::uint32_t size = fft_size(features);
  std::vector<double> lines(size / 2);
  for (std::size_t i = 0; i < lines.size(); ++i) lines[i] = mel_of(rate * static_cast<double>(i) / size);
  const double low = mel_of(features.low_hz), width = (mel_of(features.high_hz) - low) / (features.bins + 1);
  std::vector<MelFilter> filters(features.bins);
  for (std::uint32_t bin = 0; bin < features.bins; ++bin) {
    const double centre = low + (bin + 1) * width;
    auto line = std::ranges::upper_bound(lines, centre - width);
    filters[bin].first = static_cast<std::size_t>(line - lines.begin());
    for (; line != lines.end() && *line < centre + width; ++line)
      filters[bin].weights.push_back(static_cast<float>(1 - std::abs(*line - centre) / width));
  }
  return filters;
}

// The first rows of the orthonormal DCT-II, each multiplied by its lifter weight.
std::vector<float> cepstrum_matrix(const SoundFeatures& features) {
  std::vector<float> matrix;
  for (std::uint32_t k = 0; k < features.coefficients; ++k) {
    const double lifter = features.lifter == 0 ? 1 : 1 + 0.5 * features.lifter * std::sin(std::numbers::pi * k / features.lifter);
    const double norm = lifter * std::sqrt((k == 0 ? 1.0 : 2.0) / features.bins);
    for (std::uint32_t n = 0; n < features.bins; ++n)
      matrix.push_back(static_cast<float>(norm * std::cos(std::numbers::pi / features.bins * (n + 0.5) * k)));
  }
  return matrix;
}

void copy_frame(const SoundFeatures& features, std::span<const float> samples, std::int64_t index, std::span<float> frame) {
  const auto count = static_cast<std::int64_t>(samples.size());
  std::int64_t at = index * features.step;
  if (!features.snip_edges) at += std::int64_t{features.step / 2} - features.frame / 2;
  for (float& value : frame) {
    // A frame is no longer than the window, so one reflection is enough.
    value = samples[static_cast<std::size_t>(at < 0 ? -at - 1 : at >= count ? 2 * count - 1 - at : at)];
    ++at;
  }
}

}  // namespace

std::uint32_t feature_frames(const SoundFeatures& features, std::uint32_t samples) {
  if (!features.snip_edges) return (samples + features.step / 2) / features.step;
  return samples < features.frame ? 0 : 1 + (samples - features.frame) / features.step;
}

std::uint32_t features_per_frame(const SoundFeatures& features) {
  return features.type == FeatureType::kMfcc ? features.coefficients : features.bins;
}

std::uint32_t fft_size(const SoundFeatures& features) { return std::bit_ceil(features.frame); }

Status compute_features(const SoundFeatures& features, double rate, std::span<const float> samples, std::span<float> out) {
  const std::size_t frames = feature_frames(features, static_cast<std::uint32_t>(samples.size()));
  const std::size_t columns = features_per_frame(features), size = fft_size(features);
  TIDELINE_CHECK(samples.size() >= features.frame && out.size() == frames * columns);
  // The plan holds scratch memory, so each call has its own.
  const std::unique_ptr<kiss_fftr_state, void (*)(void*)> fft(kiss_fftr_alloc(static_cast<int>(size), 0, nullptr, nullptr),
                                                              std::free);
  if (fft == nullptr) return Error{ErrorCode::kOverloaded, "out of memory while computing features"};
  const bool is_mfcc = features.type == FeatureType::kMfcc;
  const std::vector<float> taper = taper_weights(features);
  const std::vector<MelFilter> filters = mel_filters(features, rate);
  const std::vector<float> cepstrum = is_mfcc ? cepstrum_matrix(features) : std::vector<float>();
  std::vector<float> padded(size), power(size / 2), log_mel(features.bins);
  std::vector<kiss_fft_cpx> spectrum(size / 2 + 1);
  const std::span<float> frame = std::span(padded).first(features.frame);
  for (std::size_t index = 0; index < frames; ++index) {
    copy_frame(features, samples, static_cast<std::int64_t>(index), frame);
    if (features.remove_dc) {
      const auto mean = static_cast<float>(std::reduce(frame.begin(), frame.end(), 0.0) / features.frame);
      for (float& value : frame) value -= mean;
    }
    const float energy = is_mfcc && features.energy ? std::transform_reduce(frame.begin(), frame.end(), frame.begin(), 0.0F) : 0;
    for (std::size_t i = frame.size() - 1; i > 0; --i) frame[i] = (frame[i] - features.preemphasis * frame[i - 1]) * taper[i];
    frame[0] = (frame[0] - features.preemphasis * frame[0]) * taper[0];
    kiss_fftr(fft.get(), padded.data(), spectrum.data());
    for (std::size_t i = 0; i < power.size(); ++i) power[i] = spectrum[i].r * spectrum[i].r + spectrum[i].i * spectrum[i].i;
    const std::span<float> row = out.subspan(index * columns, columns);
    for (std::size_t bin = 0; bin < filters.size(); ++bin) {
      const std::vector<float>& weights = filters[bin].weights;
      (is_mfcc ? log_mel[bin] : row[bin]) =
          floored_log(std::inner_product(weights.begin(), weights.end(), power.data() + filters[bin].first, 0.0F));
    }
    if (!is_mfcc) continue;
    for (std::size_t k = 0; k < columns; ++k)
      row[k] = std::inner_product(log_mel.begin(), log_mel.end(), cepstrum.data() + k * features.bins, 0.0F);
    if (features.energy) row[0] = floored_log(energy);
  }
  return {};
}

}  // namespace tideline
