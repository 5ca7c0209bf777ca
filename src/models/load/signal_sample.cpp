#include "models/load/signal_sample.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/signal/resampler.h"
#include "models/signal/signal_steps.h"
#include "models/signal/wav.h"

namespace tideline {
namespace {

template <typename T>
std::vector<float> numbers_as_floats(const Tensor& array) {
  std::vector<T> numbers(array.data.size() / sizeof(T));
  std::ranges::copy(array.data.span(), std::as_writable_bytes(std::span(numbers)).begin());
  return {numbers.begin(), numbers.end()};
}

// Sensors often count in whole numbers; whole numbers of sound would leave its full scale to a guess.
Result<std::vector<float>> window_values(const SignalSection& section, const Tensor& array) {
  const DType dtype = array.spec.dtype;
  if (dtype == DType::kFloat32) return numbers_as_floats<float>(array);
  if (dtype == DType::kFloat64) return numbers_as_floats<double>(array);
  if (dtype == DType::kInt64 && !section.is_sound()) return numbers_as_floats<std::int64_t>(array);
  if (dtype == DType::kInt32 && !section.is_sound()) return numbers_as_floats<std::int32_t>(array);
  if (dtype == DType::kInt16 && !section.is_sound()) return numbers_as_floats<std::int16_t>(array);
  return Error{ErrorCode::kInvalidArgument, fmt::format("expected float32 or float64{}, found {}",
                                                        section.is_sound() ? " from -1 to 1" : "", to_string(dtype))};
}

Result<Tensor> parse_window(const SignalSection& section, std::string_view bytes) {
  TIDELINE_TRY(const Tensor array, parse_npy(bytes, ""));
  const std::int64_t rows = section.samples(), columns = section.fields;
  const auto has_shape = [&](std::vector<std::int64_t> wanted) {
    std::vector<std::int64_t> found = array.spec.shape;
    std::erase(found, 1);
    std::erase(wanted, 1);
    return found == wanted;
  };
  // Windows are also saved in the layout of the model.
  const bool is_plain = has_shape({rows, columns}) || (section.layout == SignalLayout::kFlat && has_shape({rows * columns}));
  if (!is_plain && !(section.layout == SignalLayout::kNcl && has_shape({columns, rows})))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("expected one window of the shape [{},{}], found {}", rows, columns, describe(array.spec))};
  TIDELINE_TRY(const std::vector<float> values, window_values(section, array));
  if (section.is_sound() && std::ranges::any_of(values, [](float value) { return !(value >= -1 && value <= 1); }))
    return Error{ErrorCode::kInvalidArgument, "expected samples of sound from -1 to 1"};
  if (is_plain) return window_tensor(section, values);
  std::vector<float> window(values.size());
  for (std::size_t i = 0; i < window.size(); ++i) window[i] = values[i % section.fields * section.samples() + i / section.fields];
  return window_tensor(section, window);
}

Result<SignalSample> sample_from(const SignalSection& section, Tensor request) {
  SignalSample sample;
  TIDELINE_TRY(const Tensor decoded, run_signal_step(section.steps().front(), section, view(request)));
  sample.decoded_bytes = decoded.data.size();
  TIDELINE_TRY(sample.prepared, run_signal_steps(section, view(request)));
  sample.request = std::move(request);
  return sample;
}

Result<SignalSample> sample_in_file(const SignalSection& section, Tensor request) {
  if (!section.is_sound() || section.crop != ClipCrop::kRefuse) return sample_from(section, std::move(request));
  TIDELINE_TRY(SoundClip clip, decode_wav(request.data.span(), section.channel));
  const auto needed = static_cast<std::size_t>(1.0 * section.samples() * clip.rate / section.rate) + 1;
  if (clip.samples.size() < needed) return sample_from(section, std::move(request));
  clip.samples.resize(needed);
  TIDELINE_TRY(std::vector<float> window, resample_clip(clip.samples, clip.rate, section.sound_rate()));
  window.resize(section.samples());
  if (fits_16_bits(clip.samples)) round_to_16_bits(window);
  TIDELINE_TRY(request, window_tensor(section, window));
  return sample_from(section, std::move(request));
}

Result<SignalSample> read_signal_sample(const SignalSection& section, const std::string& path) {
  TIDELINE_TRY(const std::string bytes, read_file(path, limits::kModelFileBytesMax));
  TIDELINE_TRY(Tensor request, parse_signal_file(section, bytes, path));
  auto sample = sample_in_file(section, std::move(request));
  if (!sample) return with_context(std::move(sample).error(), printable(path, 400));
  return sample;
}

}  // namespace

Result<SignalSection> fit_to_graph(const SignalSection& section, const Graph& graph, const std::vector<std::string>& fixed) {
  std::vector<std::string_view> names;
  const TensorSpec* input = nullptr;
  for (const TensorId id : graph.inputs) {
    const TensorSpec& spec = graph.tensor(id).spec;
    if (std::ranges::count(fixed, spec.name) > 0) continue;
    names.emplace_back(spec.name);
    if (section.tensor.empty() || section.tensor == spec.name) input = &spec;
  }
  if (input != nullptr && (names.size() == 1 || !section.tensor.empty())) return fit_signal(section, *input);
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("set input.tensor to the input that takes the window, and list the others under `state` or `constants` "
                  "if they are such; the model's remaining inputs are: {}",
                  printable(fmt::format("{}", fmt::join(names, ", ")), 400))};
}

Result<Tensor> parse_signal_file(const SignalSection& section, std::string_view bytes, const std::string& name) {
  const std::span<const std::byte> file = std::as_bytes(std::span(bytes));
  if (section.is_sound() && is_wav(file)) {
    // Here the file still has its name.
    const auto clip = decode_wav(file, section.channel);
    if (!clip) return with_context(clip.error(), printable(name, 400));
    Tensor request;
    request.spec = {"", DType::kUint8, {std::ssize(file)}};
    request.data = Buffer::copy_of(file);
    return request;
  }
  if (section.is_sound() && lower_case(name).ends_with(".wav") && !bytes.starts_with("\x93NUMPY"))
    return Error{ErrorCode::kCorrupt, fmt::format("{} is damaged: it has no WAV header", printable(name, 400))};
  if (!bytes.starts_with("\x93NUMPY"))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} is not {}", printable(name, 400),
                             section.is_sound() ? "a WAV file: convert it, for example with `ffmpeg -i FILE clip.wav`"
                                                : "a .npy file with one window of readings: `run` takes a table of any name as "
                                                  "--input '{file: NAME}'")};
  auto window = parse_window(section, bytes);
  if (!window) return with_context(std::move(window).error(), printable(name, 400));
  return window;
}

Result<SignalSample> signal_sample(const SignalSection& section, const std::vector<std::string>& files) {
  std::optional<Error> first;
  for (const std::string& path : files) {
    auto sample = read_signal_sample(section, path);
    if (sample) return sample;
    if (!first) first = std::move(sample).error();
  }
  if (first) return std::move(*first);
  TIDELINE_TRY(Tensor request, window_tensor(section, synthetic_window(section)));
  return sample_from(section, std::move(request));
}

}  // namespace tideline
