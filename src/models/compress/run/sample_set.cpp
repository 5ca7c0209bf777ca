#include "models/compress/run/sample_set.h"

#include <algorithm>
#include <filesystem>
#include <limits>
#include <numeric>
#include <random>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/host.h"
#include "models/compress/algebra/matrix.h"
#include "models/compress/observe.h"
#include "models/data/class_folders.h"
#include "models/data/data_set.h"
#include "models/data/numbers.h"
#include "models/input/input_steps.h"
#include "models/input/normalisation.h"
#include "models/load/real_inputs.h"

namespace tideline::compression {
namespace {

constexpr std::size_t kRuns = 20;
constexpr std::size_t kHeldOutEvery = 4;
constexpr std::size_t kAll = std::numeric_limits<std::size_t>::max();
// Of this process's memory, for one source. Methods keep features and gradients beside the samples.
constexpr Bytes kMemoryParts = 4;

Error source_error(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// The tensors that the graph reads.
const Cut& graph_cut(const LoadedModel& loaded) { return loaded.chain.cuts[picture_tensor(loaded.chain) ? kInputSteps : 0]; }

bool is_finite(const Tensor& tensor) { return tensor.spec.dtype != DType::kFloat32 || all_finite(floats_of(tensor)); }

class SampleReader {
 public:
  SampleReader(const LoadedModel& loaded, const SampleSources& sources, const Control& control)
      : loaded_(loaded), sources_(sources), control_(control) {}

  Result<SampleSet> read() && {
    const bool has_input = !sources_.input.empty();
    const std::string& test_data = has_input && !sources_.data.empty() ? sources_.data : sources_.test_data;
    const bool splits = test_data.empty() && sources_.test_input.empty();
    TIDELINE_TRY(set_.training, has_input ? from_files(sources_.input, sources_.most.value_or(kDefaultInputSamples))
                                          : from_data(sources_.data, sources_.most.value_or(kAll)));
    if (splits) {
      TIDELINE_CHECK_OK(split());
    } else {
      set_.file_bytes = 0;
      TIDELINE_TRY(set_.held_out, test_data.empty() ? from_files(sources_.test_input, kAll) : from_data(test_data, kAll));
    }
    return std::move(set_);
  }

 private:
  Status split() {
    std::vector<Sample> all = std::exchange(set_.training, {});
    if (all.size() < kHeldOutEvery)
      return source_error(fmt::format("at least {} samples are needed to hold some out, and hundreds are better; found {}",
                                      kHeldOutEvery, all.size()));
    for (std::size_t i = 0; i < all.size(); ++i)
      (is_held_out(i, all.size()) ? set_.held_out : set_.training).push_back(std::move(all[i]));
    return {};
  }

  std::size_t count_to_read(const std::string& source, std::size_t available, std::size_t most) {
    const std::size_t fitting =
        std::max<Bytes>(1, memory_share_bytes() / kMemoryParts / std::max<Bytes>(1, graph_cut(loaded_).bytes));
    const std::size_t count = std::min({available, most, fitting});
    if (count < available)
      set_.notes.push_back(fmt::format("using {} of the {} samples in {}: {}", count, available, printable(source, 400),
                                       count < most ? "more would not fit in memory" : "--samples sets the limit"));
    return count;
  }

  Result<Sample> preprocessed(const std::vector<std::string>& files) const {
    TIDELINE_TRY(std::vector<Tensor> tensors, read_inputs(loaded_, files));
    return sample_of(loaded_, std::move(tensors));
  }

  Result<std::vector<Sample>> from_files(const std::string& folder, std::size_t most) {
    TIDELINE_TRY(const std::vector<std::string> files, input_files(loaded_, folder));
    const std::vector<std::vector<std::string>> requests = requests_of(loaded_, files);
    const std::size_t count = count_to_read(folder, requests.size(), most);
    std::vector<Sample> samples;
    std::string first_failure;
    double bytes = 0;
    for (std::size_t i = 0; i < count; ++i) {
      TIDELINE_CHECK_OK(control_.check());
      control_.report({"Reading samples", i, count});
      const std::vector<std::string>& request = requests[i * requests.size() / count];
      auto sample = preprocessed(request);
      if (!sample) {
        if (first_failure.empty()) first_failure = fmt::format("{}: {}", printable(request.front(), 400), sample.error().message);
        continue;
      }
      samples.push_back(std::move(*sample));
      for (const std::string& file : request) {
        std::error_code unknown;
        if (const auto size = std::filesystem::file_size(file, unknown); !unknown) bytes += static_cast<double>(size);
      }
    }
    if (samples.empty()) return source_error(first_failure);
    if (samples.size() < count)
      set_.notes.push_back(
          fmt::format("unusable inputs are skipped ({}); the first is {}", count - samples.size(), first_failure));
    set_.file_bytes = bytes / static_cast<double>(samples.size());
    return samples;
  }

  Result<train::SampleForm> form_for(const TensorSpec& input, const train::DataSet& data) const {
    train::SampleForm form{.shape = {input.shape.begin() + 1, input.shape.end()}};
    const bool is_given = sources_.mean || sources_.std;
    const std::optional<InputSection>& section = loaded_.chain.input;
    const bool has_grey_section = section && section->channels == ChannelOrder::kGrey;
    const bool normalises = data.samples.spec.dtype == DType::kUint8 && input.dtype != DType::kUint8;
    if (is_given && (!normalises || has_grey_section))
      return source_error("--mean and --std apply to byte samples that neither the model nor its input section normalises");
    if (normalises && section && !has_grey_section && !is_given)
      return source_error(
          "byte samples take mean and std only from an input section with `channels: grey`; give --mean and --std");
    if (input.dtype == DType::kUint8) {
      form.std = 1.0F / 255;
      return form;
    }
    form.mean = has_grey_section ? section->mean[0] : static_cast<float>(sources_.mean.value_or(0));
    form.std = has_grey_section ? section->std[0] : static_cast<float>(sources_.std.value_or(1));
    if (const std::string problem = normalisation_problem({&form.mean, 1}, {&form.std, 1}); !problem.empty())
      return source_error("--mean and --std: " + problem);
    return form;
  }

  Result<train::DataSet> read_labelled(const std::string& where) {
    if (classes_.empty() && !loaded_.labels.empty()) {
      TIDELINE_TRY(const std::vector<std::string> folders, train::class_names(where));
      if (!folders.empty()) {
        TIDELINE_TRY(classes_, train::classes_by_labels(folders, loaded_.labels, set_.notes));
      }
    }
    const std::optional<InputSection>& section = loaded_.chain.input;
    TIDELINE_TRY(train::DataSet data, train::read_data(where, section ? &*section : nullptr, classes_));
    if (!data.classes.empty()) classes_ = data.classes;
    set_.notes.insert(set_.notes.end(), data.notes.begin(), data.notes.end());
    return data;
  }

  Result<std::vector<Sample>> from_data(const std::string& where, std::size_t most) {
    const std::vector<TensorSpec>& inputs = graph_cut(loaded_).tensors;
    if (inputs.size() != 1 || inputs[0].shape.size() < 2 || inputs[0].shape[0] != 1)
      return Error{ErrorCode::kUnsupported, "a labelled data set needs a model with one input and a batch of 1; use --input"};
    TIDELINE_TRY(const train::DataSet data, read_labelled(where));
    TIDELINE_TRY(const train::SampleForm form, form_for(inputs[0], data));
    // Data sets are often sorted by class. The order does not depend on --seed, so that seeds share their held-out samples.
    std::vector<std::uint32_t> rows(data.size());
    std::iota(rows.begin(), rows.end(), 0U);
    std::mt19937_64 random(rows.size());
    for (std::size_t i = rows.size(); i > 1; --i) std::swap(rows[i - 1], rows[random() % i]);
    rows.resize(count_to_read(where, rows.size(), most));
    std::vector<Sample> samples(rows.size());
    for (std::size_t i = 0; i < rows.size(); ++i) {
      TIDELINE_CHECK_OK(control_.check());
      TIDELINE_TRY(Tensor floats, train::make_batch(data, {&rows[i], 1}, form));
      if (!is_finite(floats))
        return source_error(fmt::format("sample {} of {} holds NaN or infinity", rows[i], printable(where, 400)));
      TIDELINE_TRY(Tensor value, train::from_float32(std::move(floats), inputs[0].dtype));
      value.spec.name = inputs[0].name;
      samples[i].inputs.push_back(std::move(value));
      samples[i].label = data.labels[rows[i]];
    }
    return samples;
  }

  const LoadedModel& loaded_;
  const SampleSources& sources_;
  const Control& control_;
  std::vector<std::string> classes_;  // one numbering for the training and the held-out set
  SampleSet set_;
};

}  // namespace

Result<Sample> sample_of(const LoadedModel& loaded, std::vector<Tensor> tensors) {
  if (const auto picture = picture_tensor(loaded.chain))
    for (const InputStep step : {InputStep::kDecode, InputStep::kResize, InputStep::kNormalize}) {
      TIDELINE_TRY(tensors[*picture], run_input_step(step, *loaded.chain.input, view(tensors[*picture])));
    }
  for (std::size_t i = 0; i < tensors.size(); ++i) tensors[i].spec.name = graph_cut(loaded).tensors[i].name;
  if (!std::ranges::all_of(tensors, is_finite)) return source_error("it holds NaN or infinity");
  return Sample{std::move(tensors)};
}

bool is_held_out(std::size_t index, std::size_t count) {
  return index * std::min(kRuns, count) / count % kHeldOutEvery == kHeldOutEvery - 1;
}

Status check_sources(const SampleSources& sources) {
  if (sources.input.empty() && sources.data.empty())
    return source_error("compress needs samples to calibrate and to measure accuracy: give --input FOLDER|VIDEO or --data SET");
  const bool data_is_held_out = !sources.input.empty() && !sources.data.empty();
  if (int{data_is_held_out} + int{!sources.test_input.empty()} + int{!sources.test_data.empty()} > 1)
    return source_error("give one held-out set: --test-input, --test-data, or --data beside --input");
  if ((sources.mean || sources.std) && sources.data.empty() && sources.test_data.empty())
    return source_error("--mean and --std need --data or --test-data; images are normalised by the input section of --config");
  return {};
}

Result<SampleSet> read_samples(const LoadedModel& loaded, const SampleSources& sources, const Control& control) {
  TIDELINE_CHECK_OK(check_sources(sources));
  TIDELINE_CHECK_OK(check_real_inputs(loaded));
  return SampleReader(loaded, sources, control).read();
}

}  // namespace tideline::compression
