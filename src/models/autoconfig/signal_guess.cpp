#include "models/autoconfig/signal_guess.h"

#include <algorithm>
#include <array>
#include <charconv>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/user_folder.h"
#include "core/series/reading_parser.h"
#include "core/tensor/convert.h"
#include "core/tensor/npy.h"
#include "models/signal/signal_steps.h"
#include "models/signal/wav.h"
#include "models/stated/alphabet.h"

namespace tideline {
namespace {

constexpr std::int64_t kUsualWindow = 128;
constexpr std::int64_t kUtteranceSeconds = 10;
constexpr std::string_view kAsInTraining = "it must be what the model was trained with";

Error sample_misfit(const TensorSpec& input, std::string_view why) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("the model's input '{}' is {}: {}", printable(input.name), describe(input), why)};
}

bool is_real(const TensorSpec& spec) { return converts(DType::kFloat32, spec.dtype); }

// Without the batch and dimensions of 1.
std::vector<std::int64_t> significant_dims(std::vector<std::int64_t> shape) {
  if (shape.size() > 1 && shape.front() == kUnknownDim) shape.front() = 1;
  std::erase(shape, 1);
  return shape;
}

// The reader's checks and defaults apply to a guess as to a file.
Result<SignalSection> section_from(const std::string& yaml) {
  TIDELINE_TRY(const YamlNode node, parse_yaml(yaml, "the guessed input section"));
  return read_signal_section(node);
}

Result<SignalSection> guess_sound(const Graph& graph, const TensorSpec& input, const Clues& clues, Reading& reading) {
  const std::string_view declared = clues.metadata("sample_rate");
  std::int64_t rate = clues.hub.sample_rate > 0 ? clues.hub.sample_rate : 16000;
  if (std::from_chars(declared.data(), declared.data() + declared.size(), rate).ec == std::errc())
    reading.remarks.push_back({"rate", Certainty::kSure, "`sample_rate` in the file", ""});
  else if (clues.hub.sample_rate > 0)
    reading.remarks.push_back({"rate", Certainty::kSure, "preprocessor_config.json beside the model", ""});
  else
    reading.remarks.push_back(
        {"rate", Certainty::kGuessed, "the usual rate of speech models; sound is resampled to it", std::string(kAsInTraining)});
  if (clues.hub.standardises_sound)
    reading.notes.emplace_back(
        "preprocessor_config.json scales each clip to zero mean and unit variance, which the input section does not: export "
        "that step with the model");
  const auto has_input = [&](std::string_view name) {
    return std::ranges::any_of(graph.inputs, [&](TensorId id) { return graph.tensor(id).spec.name == name; });
  };
  const std::vector<std::int64_t> dims = significant_dims(input.shape);
  if (input.name == "input" &&
      ((has_input("state") && has_input("sr")) || (has_input("h") && dims == std::vector<std::int64_t>{576}))) {
    reading.remarks.push_back(
        {"window", Certainty::kGuessed, "the inputs are those of Silero VAD, which takes these at 16 kHz", ""});
    return section_from("{type: sound, rate: 16000, window: {length: 512, context: 64}}");
  }
  if (clues.hub.blank && dims == std::vector{kUnknownDim}) {
    reading.remarks.push_back({"window", Certainty::kGuessed, "a recogniser needs whole utterances",
                               "a word that crosses the end of a window is cut; a shorter window is faster"});
    return section_from(fmt::format("{{type: sound, rate: {}, window: {{length: {}s}}}}", rate, kUtteranceSeconds));
  }
  if (dims.size() == 1) {
    const bool is_open = dims[0] < 0;
    reading.remarks.push_back(
        {"window", is_open ? Certainty::kGuessed : Certainty::kSure,
         is_open ? "the model takes a waveform of any length: one second" : "the model takes a waveform of this length", ""});
    return section_from(fmt::format("{{type: sound, rate: {}, window: {{length: {}}}}}", rate, is_open ? rate : dims[0]));
  }
  if (dims.size() != 2 || (dims[0] < 0 && dims[1] < 0))
    return sample_misfit(input, "expected a waveform, or frames by features; give open dimensions with --shape");
  // Time is the open axis, or else the first, unless its length is a usual number of bins and the other's is not.
  const auto is_bins = [](std::int64_t dim) { return dim == 13 || dim == 40 || dim == 64 || dim == 80 || dim == 128; };
  const bool is_time_first = dims[0] < 0 || (dims[1] >= 0 && (is_bins(dims[1]) || !is_bins(dims[0])));
  const std::int64_t features = dims[is_time_first ? 1 : 0];
  const std::int64_t frames = std::min<std::int64_t>(dims[is_time_first ? 0 : 1], kSignalValuesMax);
  // Keyword spotters take one second as about 50 frames.
  const bool is_coarse = frames >= 49 && frames <= 51;
  const std::int64_t frame = is_coarse ? rate / 100 * 3 : rate / 40, step = is_coarse ? rate / 50 : rate / 100;
  const std::int64_t length = frames < 0 || frames == 49 || frames == 98 ? rate : frame + (frames - 1) * step;
  reading.remarks.push_back({"window", Certainty::kGuessed, "as long as the model's frames need", std::string(kAsInTraining)});
  reading.remarks.push_back({"features", Certainty::kGuessed, fmt::format("the model takes {} features for each frame", features),
                             "compare them with those of the training code; these are computed as Kaldi does"});
  return section_from(
      fmt::format("{{type: sound, rate: {}, window: {{length: {}}}, layout: {}, features: {{{}: {}, frame: {}, step: {}}}}}",
                  rate, length, is_time_first ? "nlc" : "ncl",
                  features <= 20 ? "type: mfcc, bins: 40, coefficients" : "type: log-mel, bins", features, frame, step));
}

// `shape`: of the input, as far as it is known. `names`: the columns of a table, if there is one.
Result<SignalSection> guess_series(const TensorSpec& input, const std::vector<std::int64_t>& shape,
                                   std::vector<std::string> names, Reading& reading) {
  std::int64_t fields = std::ssize(names), length = 0;
  std::string_view layout = "nlc";
  if (shape.size() == 3) {
    const bool is_time_last = names.empty() ? shape[1] < shape[2] : shape[1] == fields && shape[2] != fields;
    const std::int64_t declared = shape[is_time_last ? 1 : 2];
    if (names.empty()) fields = declared;
    if (declared < 0 || declared == fields) length = shape[is_time_last ? 2 : 1];
    if (is_time_last) layout = "ncl";
  } else if (shape.size() == 2 && shape[1] > 0 && fields > 0 && shape[1] % fields == 0) {
    length = shape[1] / fields;
    layout = "flat";
  }
  if (length == 0)
    return sample_misfit(input,
                         fmt::format("that is no window of {} fields; keep only the model's columns in the sample", fields));
  reading.remarks.push_back(
      {"window", Certainty::kGuessed,
       length < 0 ? "the model takes any length" : "the length of the model's input; windows do not overlap",
       "a smaller `hop` gives results more often"});
  reading.remarks.push_back({"fields", Certainty::kGuessed,
                             names.empty() ? "the shorter axis of the input" : "the columns of the sample",
                             "name them in the order of training, and add `mean` and `std` if the training data was normalised"});
  TIDELINE_TRY(SignalSection section, section_from(fmt::format("{{window: {{length: {}}}, fields: {}, layout: {}}}",
                                                               length < 0 ? kUsualWindow : length, fields, layout)));
  section.field_names = std::move(names);
  return section;
}

Result<Tensor> read_array_sample(const std::string& bytes, const TensorSpec& input) {
  TIDELINE_TRY(Tensor array, parse_npy(bytes, input.name));
  std::vector<std::int64_t>& shape = array.spec.shape;
  if (has_rank(input.shape) && shape.size() + 1 == input.shape.size()) shape.insert(shape.begin(), 1);
  const auto agrees = [](std::int64_t declared, std::int64_t dim) { return declared == kUnknownDim || declared == dim; };
  // A raw window has its readings in rows, also for a model that takes them in columns. Only its shape is used.
  if (shape.size() == 3 && shape[0] == 1 && is_real(input) && !std::ranges::equal(input.shape, shape, agrees) &&
      std::ranges::equal(input.shape, std::array{shape[0], shape[2], shape[1]}, agrees))
    std::swap(shape[1], shape[2]);
  if (has_rank(input.shape) && !std::ranges::equal(input.shape, shape, agrees))
    return sample_misfit(input, fmt::format("the sample is {}", describe(array.spec)));
  if (array.spec.dtype == input.dtype) return array;
  return convert_tensor(std::move(array), input.dtype);
}

// Outputs are recognised by their shapes for one row.
Tensor first_row(Tensor array, const TensorSpec& input) {
  std::vector<std::int64_t>& shape = array.spec.shape;
  if (input.shape.size() < 2 || input.shape[0] != kUnknownDim || shape[0] <= 1 || element_bytes(array.spec.dtype) == 0)
    return array;
  array.data = Buffer::copy_of(array.data.span().first(array.data.size() / static_cast<std::size_t>(shape[0])));
  shape[0] = 1;
  return array;
}

// Returns a value of the input.
Result<Tensor> guess_main_input(const Graph& graph, const TensorSpec& input, const Clues& clues, const std::string& sample,
                                Reading& reading) {
  TIDELINE_TRY(const std::string bytes, read_file(sample, limits::kModelFileBytesMax));
  std::optional<SignalSection>& section = reading.config.signal;
  const SampleKind kind = sample_kind(sample);
  if (kind == SampleKind::kSound) {
    TIDELINE_TRY(section, guess_sound(graph, input, clues, reading));
  } else if (kind == SampleKind::kReadings) {
    TIDELINE_TRY(std::vector<std::string> names, series::parse_field_names(bytes, sample, {}));
    TIDELINE_TRY(section, guess_series(input, input.shape, std::move(names), reading));
  } else {
    TIDELINE_TRY(Tensor array, read_array_sample(bytes, input));
    if (array.spec.shape.size() != 3 || array.spec.shape[0] != 1 || !is_real(input)) return first_row(std::move(array), input);
    TIDELINE_TRY(section, guess_series(input, array.spec.shape, {}, reading));
  }
  if (!section->is_sound() && has_rank(input.shape) && !input.shape.empty() && input.shape[0] == kUnknownDim)
    reading.notes.emplace_back("a request is one window of readings: remove the `input` section to send batches as tensors");
  if (graph.inputs.size() > 1) section->tensor = input.name;
  TIDELINE_TRY(const SignalSection fitted, fit_signal(*section, input));
  TIDELINE_TRY(const Tensor request, window_tensor(fitted, synthetic_window(fitted)));
  return run_signal_steps(fitted, view(request));
}

}  // namespace

SampleKind sample_kind(const std::string& path) {
  if (path.empty()) return SampleKind::kImage;
  const std::string name = lower_case(path);
  if (name.ends_with(".csv") || name.ends_with(".tsv") || name.ends_with(".jsonl")) return SampleKind::kReadings;
  const std::string begin = first_bytes(path, 12);
  if (begin.starts_with("\x93NUMPY")) return SampleKind::kArray;
  return is_wav(std::as_bytes(std::span(begin))) ? SampleKind::kSound : SampleKind::kImage;
}

Result<TrialInputs> guess_signal(const Graph& graph, const Clues& clues, const std::string& sample, Reading& reading) {
  if (graph.inputs.empty()) return Error{ErrorCode::kUnsupported, "the model has no inputs"};
  const auto real = std::ranges::find_if(graph.inputs, [&](TensorId id) { return is_real(graph.tensor(id).spec); });
  const TensorId main = real == graph.inputs.end() ? graph.inputs.front() : *real;
  TrialInputs trial;
  TIDELINE_TRY(trial.values.emplace_back(), guess_main_input(graph, graph.tensor(main).spec, clues, sample, reading));
  trial.shapes[graph.tensor(main).spec.name] = trial.values.front().spec.shape;
  const std::optional<SignalSection>& section = reading.config.signal;
  for (const TensorId id : graph.inputs) {
    if (id == main) continue;
    TensorSpec spec = graph.tensor(id).spec;
    if (!has_rank(spec.shape)) return sample_misfit(spec, "give its shape with --shape");
    std::ranges::replace(spec.shape, kUnknownDim, 1);
    trial.shapes[spec.name] = spec.shape;
    const bool is_rate = (spec.name == "sr" || spec.name == "sample_rate") && spec.dtype == DType::kInt64;
    if (!is_rate || !section || !section->is_sound() || !significant_dims(spec.shape).empty()) {
      trial.others.push_back(std::move(spec));
      continue;
    }
    reading.config.constants.push_back({spec.name, {section->rate}});
    reading.remarks.push_back(
        {"constants", Certainty::kGuessed, "by its name this input is the sample rate", "it must equal `rate`"});
    const std::int64_t rate = section->sound_rate();
    Buffer data = Buffer::copy_of(std::as_bytes(std::span(&rate, 1)));
    trial.values.push_back({std::move(spec), std::move(data)});
  }
  return trial;
}

std::optional<OutputGuess> guess_transcript(const std::vector<Tensor>& outputs, const Clues& clues, Reading& reading) {
  const HubFiles& hub = clues.hub;
  if (!hub.blank || outputs.empty() || outputs.front().spec.shape.size() != 3) return std::nullopt;
  const std::int64_t classes = outputs.front().spec.shape.back();
  const std::int64_t blank = *hub.blank;
  if (classes < 2 || std::ssize(hub.tokens) != classes || (blank != 0 && blank != classes - 1)) {
    reading.notes.push_back(fmt::format(
        "config.json declares a speech recogniser. The step `ctc` needs a vocab.json beside it with its {} classes (found {}), "
        "and the blank as the first or last of them (it is class {})",
        classes, hub.tokens.size(), blank));
    return std::nullopt;
  }
  OutputGuess guess{.what = "a speech recogniser", .is_sure = true, .why = "config.json declares a CTC model"};
  if (outputs.size() > 1) guess.section.tensors = {outputs.front().spec.name};
  const DeclaredOutput* const declared = clues.output(outputs.front().spec.name);
  if (declared == nullptr || declared->maker != "Softmax") guess.section.steps.push_back({.kind = OutputKind::kSoftmax});
  guess.section.steps.push_back({.kind = OutputKind::kCtc, .background = blank == 0 ? Background::kFirst : Background::kLast});
  guess.section.labels = stated_alphabet(hub);
  return guess;
}

void guess_state(const std::vector<TensorSpec>& others, std::vector<Tensor>& outputs, Reading& reading) {
  for (const TensorSpec& input : others) {
    // Exporters put the result first.
    const auto output = std::find_if(outputs.begin() + (outputs.empty() ? 0 : 1), outputs.end(), [&](const Tensor& candidate) {
      return is_real(input) && candidate.spec.dtype == input.dtype && candidate.spec.shape == input.shape;
    });
    if (output == outputs.end()) {
      reading.missing_inputs.push_back(input.name);
      continue;
    }
    reading.config.state.push_back({input.name, output->spec.name});
    outputs.erase(output);
  }
  if (!reading.config.state.empty())
    reading.remarks.push_back({"state", Certainty::kGuessed, "these inputs have outputs of the same type and shape",
                               "each output must be what the next request takes as that input"});
}

}  // namespace tideline
