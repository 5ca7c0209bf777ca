#include "train/job/job_data.h"

#include <algorithm>
#include <utility>

#include <fmt/ranges.h>

#include "core/base/text.h"

namespace tideline::train {
namespace {

// The keys that the job leaves to its data.
std::vector<std::string_view> open_keys(const Job& job) {
  std::vector<std::string_view> keys;
  if (job.recordings->input.field_names.empty()) keys.emplace_back("input.fields");
  if (job.measures_input) keys.insert(keys.end(), {"input.mean", "input.std"});
  if (!job.target.fields.empty() && job.target.mean.empty()) keys.insert(keys.end(), {"target.mean", "target.std"});
  if (job.target.kind == TargetKind::kClass && job.classes.empty()) keys.emplace_back("classes");
  return keys;
}

void fill_in(Job& job, RecordingSurvey survey) {
  SignalSection& input = job.recordings->input;
  if (input.field_names.empty()) {
    input.field_names = std::move(survey.fields);
    input.fields = static_cast<std::uint32_t>(input.field_names.size());
  }
  if (std::exchange(job.measures_input, false)) {
    input.mean = std::move(survey.mean);
    input.std = std::move(survey.std);
  }
  if (job.target.mean.empty()) {
    job.target.mean = std::move(survey.target_mean);
    job.target.std = std::move(survey.target_std);
  }
  if (job.classes.empty()) job.classes = std::move(survey.classes);
}

}  // namespace

Result<DataSet> read_job_data(const Job& job, const std::string& where, const std::vector<std::int64_t>& sample_shape) {
  if (!job.recordings) return read_data_for(job.target, where, job.input ? &*job.input : nullptr, job.classes);
  if (!where.starts_with(kRecordingsPrefix))
    return Error{ErrorCode::kInvalidArgument, "the job trains on recordings, but this worker's data is not csv:"};
  TensorSpec input{"", DType::kFloat32, sample_shape};
  input.shape.insert(input.shape.begin(), 1);
  return read_recordings(where, *job.recordings, job.target, job.classes, input);
}

Result<std::vector<std::vector<std::uint32_t>>> divide_job_data(const Job& job, const DataSet& data) {
  switch (job.divide.rule) {
    case DivideRule::kByFile: return divide(data.files, job.divide);
    case DivideRule::kByFolder: return divide(data.folders, job.divide);
    case DivideRule::kBySensor: return divide(data.sensors, job.divide);
    default: return divide(data.labels, job.divide);
  }
}

Status complete_job(Job& job, WorkersAre where, const Job* resumed, const std::function<void(const std::string&)>& note) {
  if (!job.recordings) return {};
  const std::vector<std::string_view> keys = open_keys(job);
  if (keys.empty()) return {};
  // The model has learnt with the checkpoint's, also if recordings were added since.
  if (resumed != nullptr && resumed->recordings) {
    const SignalSection& input = resumed->recordings->input;
    fill_in(job, {input.field_names, resumed->classes, input.mean, input.std, resumed->target.mean, resumed->target.std});
    return {};
  }
  std::vector<std::string> wheres;
  if (where == WorkersAre::kHere && !job.privacy) {
    const std::size_t parts = data_of_worker(job, 0) == job.train_data ? 1 : workers_with_samples(job);
    for (std::size_t worker = 0; worker < parts; ++worker) wheres.push_back(data_of_worker(job, worker));
  } else {
    const std::string_view why = job.privacy ? "the training data is private" : "the training data is on the nodes";
    if (job.test_data.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}: give {} under `data`, or test data to take them from", why, fmt::join(keys, ", "))};
    if (note) note(fmt::format("{}, so {} come from the test data", why, fmt::join(keys, ", ")));
    wheres.push_back(job.test_data);
  }
  TIDELINE_TRY(RecordingSurvey survey, survey_recordings(wheres, *job.recordings, job.target));
  if (job.target.kind == TargetKind::kClass && job.classes.empty() && survey.classes.size() < 2)
    return Error{ErrorCode::kInvalidArgument, "the recordings have one class; a classifier needs at least two"};
  // A column of numbers may also be an identifier, or the answer.
  if (note && job.recordings->input.field_names.empty())
    note(fmt::format("the input has the columns {}; to choose others, set `fields` of data.input",
                     printable(fmt::format("{}", fmt::join(survey.fields, ", ")), 400)));
  fill_in(job, std::move(survey));
  // What workers and checkpoints will read, so that a name or number that the file cannot hold fails here.
  TIDELINE_TRY(job, parse_job(write_job(job), "the job, completed from its data"));
  return {};
}

std::optional<InputSection> grey_input_section(const Job& job, const std::vector<std::int64_t>& shape, const DataSet& data) {
  const std::vector<std::int64_t>& stored = data.samples.spec.shape;
  const bool is_grey = data.samples.spec.dtype == DType::kUint8 && shape.size() == 4 && shape[1] == 1 && stored.size() >= 3 &&
                       std::equal(shape.end() - 2, shape.end(), stored.end() - 2);
  if (!is_grey) return std::nullopt;
  InputSection input;
  input.width = static_cast<std::uint32_t>(shape[3]);
  input.height = static_cast<std::uint32_t>(shape[2]);
  input.channels = ChannelOrder::kGrey;
  input.mean[0] = static_cast<float>(job.mean);
  input.std[0] = static_cast<float>(job.std);
  return input;
}

}  // namespace tideline::train
