#include "models/signal/signal_steps.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/tensor/convert.h"
#include "models/signal/resampler.h"
#include "models/signal/sound_features.h"
#include "models/signal/wav.h"

namespace tideline {
namespace {

Error step_refusal(InputStep step, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("the step '{}' {}", to_string(step), why)};
}

Tensor float_tensor(std::vector<std::int64_t> shape, std::span<const float> values) {
  Tensor tensor;
  tensor.spec = {"", DType::kFloat32, std::move(shape)};
  tensor.data = Buffer::copy_of(std::as_bytes(values));
  return tensor;
}

Status check_step_input(InputStep step, const SignalSection& section, const TensorView& in) {
  TensorSpec expected = signal_step_input(step, section);
  if (reads_any_length(step)) expected.shape = {kUnknownDim};
  const bool fits = reads_any_length(step) ? in.spec->shape.size() == 1 : in.spec->shape == expected.shape;
  if (in.spec->dtype != expected.dtype || !fits)
    return step_refusal(step, fmt::format("expects {}, found {}", describe(expected), describe(*in.spec)));
  TIDELINE_TRY(const Bytes bytes, byte_size(in.spec->dtype, in.spec->shape));
  if (bytes != in.bytes.size())
    return step_refusal(step, fmt::format("got {} bytes for {}", in.bytes.size(), describe(*in.spec)));
  return {};
}

// A copy, since a caller's bytes need not be aligned.
Result<std::vector<float>> finite_floats(InputStep step, const TensorView& in) {
  std::vector<float> values(in.bytes.size() / sizeof(float));
  std::ranges::copy(in.bytes, std::as_writable_bytes(std::span(values)).begin());
  const auto wrong = std::ranges::find_if(values, [](float value) { return !std::isfinite(value); });
  if (wrong == values.end()) return values;
  return step_refusal(step, fmt::format("expects finite numbers, but value {} is {}", wrong - values.begin(), *wrong));
}

Status check_clip_length(const SignalSection& section, std::uint64_t samples) {
  // Resampling a clip of exactly the window's duration may round up.
  if (section.crop != ClipCrop::kRefuse || samples <= section.samples() + 1ULL) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the clip lasts {:.4g} s, but the model's window {:.4g} s: send one window in each request, or "
                           "set `crop: start` or `crop: centre` in the input section",
                           static_cast<double>(samples) / section.rate, section.samples() / section.rate)};
}

Result<Tensor> resample_step(const SignalSection& section, const TensorView& in) {
  auto clip = decode_wav(in.bytes, section.channel);
  if (!clip) return clip.error();
  if (clip->samples.empty()) return step_refusal(InputStep::kResample, "got a WAV file without samples");
  const std::uint64_t samples = clip->samples.size() * std::uint64_t{section.sound_rate()} / clip->rate;
  TIDELINE_CHECK_OK(check_clip_length(section, samples));
  if (samples > kSignalValuesMax)
    return step_refusal(InputStep::kResample, fmt::format("would make {} samples; the limit is {}", samples, kSignalValuesMax));
  if (clip->rate != section.sound_rate()) {
    TIDELINE_TRY(clip->samples, resample_clip(clip->samples, clip->rate, section.sound_rate()));
  }
  return float_tensor({std::ssize(clip->samples)}, clip->samples);
}

Result<Tensor> window_step(const SignalSection& section, std::span<const float> clip) {
  TIDELINE_CHECK_OK(check_clip_length(section, clip.size()));
  std::vector<float> window(section.samples());
  if (clip.size() > window.size())
    clip = clip.subspan(section.crop == ClipCrop::kCentre ? (clip.size() - window.size()) / 2 : 0, window.size());
  // A short clip lacks its context first, then its end.
  const std::size_t silence = std::min<std::size_t>(window.size() - clip.size(), section.context);
  std::ranges::transform(clip, window.data() + silence, [&](float sample) { return sample * section.scale; });
  return float_tensor({section.samples()}, window);
}

Result<Tensor> feature_step(const SignalSection& section, std::span<const float> window) {
  std::vector<float> features(std::size_t{section.rows()} * section.columns());
  TIDELINE_CHECK_OK(compute_features(*section.features, section.rate, window, features));
  return float_tensor({section.rows(), section.columns()}, features);
}

Result<Tensor> normalize_step(const SignalSection& section, std::span<const float> values) {
  const std::size_t rows = section.rows(), columns = section.columns();
  const bool is_transposed = section.layout == SignalLayout::kNcl;
  std::vector<float> out(values.size());
  for (std::size_t column = 0; column < columns; ++column) {
    const float mean = section.mean[section.mean.size() == 1 ? 0 : column];
    const float deviation = section.std[section.std.size() == 1 ? 0 : column];
    for (std::size_t row = 0; row < rows; ++row)
      out[is_transposed ? column * rows + row : row * columns + column] = (values[row * columns + column] - mean) / deviation;
  }
  Tensor tensor = float_tensor(section.shape, out);
  tensor.spec.name = section.tensor;
  if (section.dtype == DType::kFloat32) return tensor;
  return convert_tensor(std::move(tensor), section.dtype);
}

}  // namespace

bool reads_any_length(InputStep step) { return step == InputStep::kResample || step == InputStep::kWindow; }

TensorSpec signal_step_input(InputStep step, const SignalSection& section) {
  const std::int64_t samples = section.samples();
  if (step == InputStep::kResample) return {"sound", DType::kUint8, {std::int64_t{kWavHeaderBytes} + 2 * samples}};
  if (step == InputStep::kWindow) return {"sound.samples", DType::kFloat32, {samples}};
  if (!section.is_sound()) return {"window", DType::kFloat32, {samples, section.fields}};
  if (step != InputStep::kNormalize || !section.features) return {"sound.window", DType::kFloat32, {samples}};
  return {"sound.features", DType::kFloat32, {section.rows(), section.columns()}};
}

std::uint64_t signal_step_flops(InputStep step, const SignalSection& section) {
  if (step == InputStep::kNormalize) return 2ULL * section.rows() * section.columns();
  if (reads_any_length(step)) return section.samples();
  const SoundFeatures& features = *section.features;
  const std::uint64_t size = fft_size(features);
  // A real FFT takes 2.5 n log2 n; the taper, the power spectrum and the filters about 8 for each point.
  const std::uint64_t spectrum = 5 * size * static_cast<std::uint64_t>(std::countr_zero(size)) / 2 + 8 * size;
  return section.rows() * (spectrum + (step == InputStep::kMfcc ? 2ULL * features.bins * features.coefficients : 0));
}

Result<Tensor> window_tensor(const SignalSection& section, std::span<const float> window) {
  if (window.size() != std::size_t{section.samples()} * section.fields)
    return Error{ErrorCode::kInvalidArgument, fmt::format("a window has {} samples of {} fields, found {} values",
                                                          section.samples(), section.fields, window.size())};
  if (!section.is_sound()) return float_tensor({section.samples(), section.fields}, window);
  Tensor file;
  file.data = encode_wav(window, section.sound_rate());
  file.spec = {"", DType::kUint8, {static_cast<std::int64_t>(file.data.size())}};
  return file;
}

Result<Tensor> run_signal_step(InputStep step, const SignalSection& section, const TensorView& in) {
  const std::vector<InputStep> steps = section.steps();
  if (std::ranges::find(steps, step) == steps.end()) return step_refusal(step, "is not one of this input section");
  TIDELINE_CHECK_OK(check_step_input(step, section, in));
  if (step == InputStep::kResample) return resample_step(section, in);
  TIDELINE_TRY(const std::vector<float> values, finite_floats(step, in));
  if (step == InputStep::kWindow) return window_step(section, values);
  return step == InputStep::kNormalize ? normalize_step(section, values) : feature_step(section, values);
}

Result<Tensor> run_signal_steps(const SignalSection& section, const TensorView& in) {
  std::optional<Tensor> current;
  for (const InputStep step : section.steps()) {
    TIDELINE_TRY(Tensor next, run_signal_step(step, section, current ? view(*current) : in));
    current = std::move(next);
  }
  return std::move(*current);
}

std::vector<float> synthetic_window(const SignalSection& section) {
  std::vector<float> window(std::size_t{section.samples()} * section.fields);
  std::uint32_t state = 1;
  for (std::size_t i = 0; i < window.size(); ++i) {
    state = state * 1'664'525 + 1'013'904'223;
    const std::size_t sample = i / section.fields, field = i % section.fields;
    const double noise = state * 0x1p-32 - 0.5;
    const double value = std::sin(0.17 * static_cast<double>(sample) + static_cast<double>(field)) + noise;
    window[i] = static_cast<float>(section.is_sound() ? 0.1 * value
                                                      : section.mean[section.mean.size() == 1 ? 0 : field] +
                                                            section.std[section.std.size() == 1 ? 0 : field] * value);
  }
  if (section.is_sound()) round_to_16_bits(window);
  return window;
}

}  // namespace tideline
