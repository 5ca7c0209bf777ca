#include "models/data/recordings.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <functional>
#include <map>
#include <set>

#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/user_folder.h"
#include "core/series/reading_parser.h"
#include "core/series/sensor_windows.h"
#include "models/data/class_folders.h"
#include "models/data/data_error.h"
#include "models/signal/signal_steps.h"

namespace tideline::train {
namespace {

// A file is parsed in memory.
constexpr Bytes kRecordingBytesMax = Bytes{2} << 30;
constexpr std::size_t kRecordingsMax = 1'000'000;
// Overlapping windows multiply a recording; a hop of 1 must end in a message, not in the out-of-memory killer.
constexpr Bytes kWindowsBytesMax = Bytes{2} << 30;
constexpr float kNoLabel = -1;

std::string quoted_names(std::span<const std::string> names) {
  return printable(fmt::format("'{}'", fmt::join(names, "', '")), 400);
}

// Numbers names in the order in which they appear.
class NameNumbers {
 public:
  std::int32_t of(const std::string& name) {
    const auto [found, is_new] = numbers_.try_emplace(name, static_cast<std::int32_t>(names_.size()));
    if (is_new) names_.push_back(name);
    return found->second;
  }
  const std::vector<std::string>& names() const { return names_; }

 private:
  std::map<std::string, std::int32_t> numbers_;
  std::vector<std::string> names_;
};

struct RecordedWindow {
  std::vector<float> values;       // [length, fields], not normalised
  std::vector<float> targets;      // [max(horizon, 1), target fields]
  std::vector<float> last_values;  // of a forecast
  std::int32_t label = 0;          // of WindowWalk::classes(), or 1 for an anomaly
  std::int32_t file = 0;
  std::int32_t folder = 0;
  std::int32_t sensor = 0;
};

// Visits the windows of recordings. The targets and the label are further channels of one longer window, so the rule for gaps
// covers them too.
class WindowWalk {
 public:
  using Visit = std::function<Status(const RecordedWindow&)>;
  WindowWalk(const RecordingOptions& options, const Target& target, Visit visit)
      : options_(options), target_(target), visit_(std::move(visit)), fields_(options.input.field_names) {}

  Status walk(const std::string& where) {
    const std::string top = where.substr(kRecordingsPrefix.size());
    const std::size_t before = windows_;
    if (std::error_code unknown; std::filesystem::is_regular_file(top, unknown)) {
      TIDELINE_CHECK_OK(read(top, std::filesystem::path(top).filename().string()));
    } else {
      TIDELINE_TRY(const std::vector<std::string> names, list(top));
      for (const std::string& name : names) TIDELINE_CHECK_OK(read(top + "/" + name, name));
    }
    if (windows_ > before) return {};
    return data_error(fmt::format("'{}' has no {}window of {} readings without a gap ({})", printable(top, 400),
                                  unlabelled_ > 0 ? "labelled " : "", options_.input.length + target_.horizon,
                                  series::describe(counts_)));
  }

  // Known from the first window on.
  const std::vector<std::string>& fields() const { return fields_; }
  const std::vector<std::string>& classes() const { return classes_.names(); }

  std::vector<std::string> notes() const {
    std::vector<std::string> notes;
    if (counts_.gaps > 0 || counts_.repeated > 0 || !counts_.warning.empty() ||
        counts_[series::Outcome::kUsed] + counts_[series::Outcome::kIncomplete] < counts_.read)
      notes.push_back(series::describe(counts_));
    if (unlabelled_ > 0)
      notes.push_back(fmt::format("windows left out because their last reading has no label: {}", unlabelled_));
    if (!short_files_.empty())
      notes.push_back(fmt::format("files without a window ({}): {}", short_files_.size(), quoted_names(short_files_)));
    if (!other_files_.empty())
      notes.push_back(
          fmt::format("files left out as not CSV or JSON lines ({}): {}", other_files_.size(), quoted_names(other_files_)));
    return notes;
  }

 private:
  bool has_class_folders() const { return target_.kind == TargetKind::kClass && options_.label.empty(); }

  Result<std::vector<std::string>> list(const std::string& top) {
    constexpr std::array<std::string_view, 4> kEndings{".csv", ".tsv", ".jsonl", ".ndjson"};
    auto entries = list_user_folder(top, {.depth = kClassDepthMax, .entries_max = kRecordingsMax});
    if (!entries) return std::move(entries).error();
    std::vector<std::string> names;
    for (UserEntry& entry : *entries) {
      if (entry.is_folder) continue;
      const std::string ending = lower_case(std::filesystem::path(entry.name).extension().string());
      (std::ranges::count(kEndings, ending) > 0 ? names : other_files_).push_back(std::move(entry.name));
    }
    if (names.empty()) return data_error(fmt::format("'{}' has no {} file", printable(top, 400), fmt::join(kEndings, " or ")));
    return names;
  }

  // From the first file. Later files are read by these names, so their columns may be in any order.
  Status choose_columns(std::string_view text, const std::string& path) {
    format_ = options_.format;
    format_.fields.clear();
    format_.labels.assign(options_.label.empty() ? 0 : 1, options_.label);
    if (fields_.empty()) {
      TIDELINE_TRY(fields_, series::parse_field_names(text, path, format_));
      if (target_.horizon == 0)
        std::erase_if(fields_, [&](const std::string& name) { return std::ranges::count(target_.fields, name) > 0; });
      if (fields_.empty() || (options_.input.fields != 0 && options_.input.fields != fields_.size()))
        return data_error(fmt::format("'{}' has {} numeric columns for the input ({}): name them as `fields` of `input`",
                                      printable(path, 400), fields_.size(), quoted_names(fields_)));
    }
    if (std::ranges::count(fields_, options_.label) > 0)
      return data_error(fmt::format("the label '{}' is also a field of the input: remove it there", printable(options_.label)));
    if (options_.input.ranges.size() > 1 && options_.input.ranges.size() != fields_.size())
      return data_error(fmt::format("`range` is for {} fields, but there are {}", options_.input.ranges.size(), fields_.size()));
    format_.fields = fields_;
    for (const std::string& name : target_.fields) {
      const auto at = static_cast<std::size_t>(std::ranges::find(format_.fields, name) - format_.fields.begin());
      if (at < fields_.size() && target_.horizon == 0)
        return data_error(
            fmt::format("the target '{}' is also a field of the input: give a horizon, or remove it there", printable(name)));
      if (at == format_.fields.size()) format_.fields.push_back(name);
      target_columns_.push_back(at);
    }
    TIDELINE_CHECK_OK(series::check_first_field(options_.rules, format_.fields));
    format_.has_long_windows = options_.input.length + target_.horizon > 1;
    rules_ = options_.rules;
    rules_.rate_hz = options_.input.rate;
    rules_.ranges.assign(fields_.size(), {});
    for (std::size_t i = 0; i < fields_.size(); ++i)
      if (const auto range = options_.input.range_of(i)) rules_.ranges[i] = {range->min, range->max};
    channels_ = format_.fields;
    if (!options_.label.empty()) channels_.push_back(options_.label);
    return {};
  }

  Result<float> label_number(const series::Reading& reading, const std::string& path) {
    const std::string label = reading.labels.empty() ? std::string() : reading.labels.front();
    if (target_.kind == TargetKind::kAnomaly) {
      constexpr std::array<std::string_view, 7> kNormal{"", "0", "0.0", "0,0", "false", "no", "normal"};
      constexpr std::array<std::string_view, 6> kAnomalous{"1", "1.0", "1,0", "true", "yes", "anomaly"};
      const std::string word = lower_case(label);
      if (std::ranges::count(kNormal, word) > 0) return 0.0F;
      if (std::ranges::count(kAnomalous, word) > 0) return 1.0F;
      return data_error(fmt::format("{}:{}: '{}' is '{}'; expected 1 for an anomaly and 0 otherwise", printable(path, 400),
                                    reading.line, printable(options_.label), printable(label)));
    }
    if (label.empty()) return kNoLabel;
    if (classes_.names().size() >= limits::kLabelsMax)
      return data_error(fmt::format("the column '{}' has over {} different labels; for numbers, train a regression",
                                    printable(options_.label), limits::kLabelsMax));
    return static_cast<float>(classes_.of(label));
  }

  // `name`: below the data set's folder.
  Status place_file(const std::string& path, std::string name) {
    if (has_class_folders()) {
      const std::size_t slash = name.find('/');
      if (slash == std::string::npos)
        return data_error(
            fmt::format("'{}' is in no class folder: move it into one, or name the label column", printable(path, 400)));
      window_.label = classes_.of(name.substr(0, slash));
      // So that walk/anna.csv and run/anna.csv are one wearer's.
      name.erase(0, slash + 1);
    }
    const std::size_t slash = name.find('/');
    window_.file = files_.of(name);
    window_.folder = folders_.of(slash == std::string::npos ? std::string() : name.substr(0, slash));
    return {};
  }

  Status read(const std::string& path, const std::string& name) {
    TIDELINE_TRY(const std::string text, read_file(path, kRecordingBytesMax));
    if (channels_.empty()) TIDELINE_CHECK_OK(choose_columns(text, path));
    TIDELINE_CHECK_OK(place_file(path, name));
    const SignalSection& input = options_.input;
    series::SensorWindows windows({.length = input.length + target_.horizon, .hop = input.hop, .channels = channels_.size()},
                                  channels_, rules_);
    const std::size_t before = windows_ + unlabelled_;
    Status status;
    const series::SensorWindows::Emit emit = [&](const std::string& sensor, const series::SampleWindow& window) {
      window_.sensor = sensors_.of(sensor);
      if (status) status = take(window.values);
    };
    series::Reading row;
    const auto add = [&](const series::Reading& reading) -> Status {
      row = reading;
      if (!options_.label.empty() && row.fault != series::ReadingFault::kMalformed) {
        TIDELINE_TRY(const float label, label_number(reading, path));
        row.values.push_back(label);
      }
      windows.add(row, {}, emit);
      return status;
    };
    const series::TakeReading take_reading = [&](const series::Reading& reading) {
      status = add(reading);
      return static_cast<bool>(status);
    };
    auto parsed = series::parse_readings(text, path, format_, take_reading);
    // Windows need no dates, so times that do not fit the local summer time are those of a clock without it.
    if (!parsed && status && windows.counts().read == 0 && format_.time_zone.empty()) {
      series::ReadingFormat without_summer_time = format_;
      without_summer_time.time_zone = "UTC";
      parsed = series::parse_readings(text, path, without_summer_time, take_reading);
    }
    TIDELINE_CHECK_OK(status);
    if (!parsed) return parsed.error();
    windows.restart(false);
    count(windows.counts(), name);
    if (windows_ + unlabelled_ == before) short_files_.push_back(name);
    return {};
  }

  void count(const series::ReadingCounts& file, const std::string& name) {
    counts_.read += file.read;
    counts_.repeated += file.repeated;
    counts_.gaps += file.gaps;
    for (std::size_t i = 0; i < file.outcomes.size(); ++i) counts_.outcomes[i] += file.outcomes[i];
    if (!file.warning.empty()) counts_.warning = fmt::format("{}: {}", printable(name), file.warning);
    if (!file.last_problem.empty()) counts_.last_problem = fmt::format("{}: {}", printable(name), file.last_problem);
  }

  Status take(std::span<const float> values) {
    const std::size_t length = options_.input.length, channels = channels_.size();
    const auto row = [&](std::size_t k) { return values.subspan(k * channels, channels); };
    if (!options_.label.empty()) {
      float label = row(length - 1).back();
      for (std::size_t k = 0; target_.kind == TargetKind::kAnomaly && k < length; ++k) label = std::max(label, row(k).back());
      if (label < 0) {
        ++unlabelled_;
        return {};
      }
      window_.label = static_cast<std::int32_t>(label);
    }
    window_.values.clear();
    window_.targets.clear();
    window_.last_values.clear();
    for (std::size_t k = 0; k < length; ++k) std::ranges::copy(row(k).first(fields_.size()), std::back_inserter(window_.values));
    for (const std::size_t column : target_columns_)
      (target_.horizon == 0 ? window_.targets : window_.last_values).push_back(row(length - 1)[column]);
    for (std::size_t k = length; k < length + target_.horizon; ++k)
      for (const std::size_t column : target_columns_) window_.targets.push_back(row(k)[column]);
    ++windows_;
    return visit_(window_);
  }

  const RecordingOptions& options_;
  const Target& target_;
  const Visit visit_;
  std::vector<std::string> fields_;
  std::vector<std::string> channels_;  // the fields, the targets that are none of them, and the label
  std::vector<std::size_t> target_columns_;
  series::ReadingFormat format_;
  series::ReadingRules rules_;
  NameNumbers classes_, files_, folders_, sensors_;
  RecordedWindow window_;
  series::ReadingCounts counts_;
  std::size_t windows_ = 0;
  std::size_t unlabelled_ = 0;
  std::vector<std::string> short_files_, other_files_;
};

// Welford's running mean and variance of each column.
class ColumnMoments {
 public:
  void add(std::span<const float> rows, std::size_t columns) {
    mean_.resize(columns);
    squares_.resize(columns);
    for (std::size_t first = 0; first < rows.size(); first += columns) {
      ++count_;
      for (std::size_t i = 0; i < columns; ++i) {
        const double distance = rows[first + i] - mean_[i];
        mean_[i] += distance / count_;
        squares_[i] += distance * (rows[first + i] - mean_[i]);
      }
    }
  }
  void write(std::vector<float>& mean, std::vector<float>& std) const {
    for (std::size_t i = 0; i < mean_.size(); ++i) {
      const auto deviation = static_cast<float>(std::sqrt(squares_[i] / count_));
      mean.push_back(static_cast<float>(mean_[i]));
      std.push_back(std::isnormal(deviation) ? deviation : 1);
    }
  }

 private:
  double count_ = 0;
  std::vector<double> mean_, squares_;
};

// From the order of appearance to that of `classes`. Only classes that have a window count.
Status number_recorded_classes(const std::vector<std::string>& found, std::span<const std::string> classes, DataSet& data) {
  std::set<std::string> used;
  for (const std::int32_t label : data.labels) used.insert(found[static_cast<std::size_t>(label)]);
  data.classes.assign(classes.begin(), classes.end());
  if (classes.empty()) data.classes.assign(used.begin(), used.end());
  NameNumbers numbers;
  for (const std::string& name : data.classes) numbers.of(name);
  if (numbers.names().size() < data.classes.size()) return data_error("a class is listed twice: " + quoted_names(data.classes));
  for (const std::string& name : used)
    if (static_cast<std::size_t>(numbers.of(name)) >= data.classes.size())
      return data_error(fmt::format("the label '{}' is none of the classes: {}", printable(name), quoted_names(data.classes)));
  for (std::int32_t& label : data.labels) label = numbers.of(found[static_cast<std::size_t>(label)]);
  return {};
}

Result<SignalSection> fit_recorded(SignalSection section, const std::vector<std::string>& fields, TensorSpec model_input) {
  section.field_names = fields;
  section.fields = static_cast<std::uint32_t>(fields.size());
  model_input.dtype = DType::kFloat32;
  if (model_input.name.empty()) model_input.name = section.tensor.empty() ? "input" : section.tensor;
  auto fitted = fit_signal(std::move(section), model_input);
  if (!fitted) return with_context(std::move(fitted).error(), "windows of " + quoted_names(fields));
  if (fitted->shape.size() < 2 || fitted->shape.front() != 1)
    return data_error(fmt::format("the model's input is {}; its first dimension must be the batch", describe(model_input)));
  return fitted;
}

}  // namespace

Result<DataSet> read_recordings(const std::string& where, const RecordingOptions& options, const Target& target,
                                std::span<const std::string> classes, const TensorSpec& model_input) {
  DataSet data;
  std::optional<SignalSection> fitted;
  std::vector<std::byte> samples;
  WindowWalk walk(options, target, [&](const RecordedWindow& window) -> Status {
    if (!fitted) {
      TIDELINE_TRY(fitted, fit_recorded(options.input, walk.fields(), model_input));
    }
    TIDELINE_TRY(const Tensor request, window_tensor(*fitted, window.values));
    TIDELINE_TRY(const Tensor sample, run_signal_steps(*fitted, view(request)));
    if (samples.size() + sample.data.size() + data.targets.size() * sizeof(float) > kWindowsBytesMax)
      return data_error(fmt::format("the windows of '{}' take more than {}: use a larger hop", printable(where, 400),
                                    format_bytes(kWindowsBytesMax)));
    samples.insert(samples.end(), sample.data.data(), sample.data.data() + sample.data.size());
    data.targets.insert(data.targets.end(), window.targets.begin(), window.targets.end());
    data.last_values.insert(data.last_values.end(), window.last_values.begin(), window.last_values.end());
    data.labels.push_back(window.label);
    data.files.push_back(window.file);
    data.folders.push_back(window.folder);
    data.sensors.push_back(window.sensor);
    return {};
  });
  TIDELINE_CHECK_OK(walk.walk(where));
  data.samples.spec = {"", DType::kFloat32, fitted->shape};
  data.samples.spec.shape.front() = std::ssize(data.labels);
  data.samples.data = Buffer::copy_of(samples);
  data.target_fields = target.fields;
  data.notes = walk.notes();
  if (target.kind == TargetKind::kClass) TIDELINE_CHECK_OK(number_recorded_classes(walk.classes(), classes, data));
  return data;
}

Result<RecordingSurvey> survey_recordings(std::span<const std::string> wheres, const RecordingOptions& options,
                                          const Target& target) {
  ColumnMoments inputs, targets;
  std::set<std::string> classes;
  WindowWalk walk(options, target, [&](const RecordedWindow& window) -> Status {
    inputs.add(window.values, walk.fields().size());
    targets.add(window.targets, target.fields.size());
    if (target.kind == TargetKind::kClass) classes.insert(walk.classes()[static_cast<std::size_t>(window.label)]);
    return {};
  });
  for (const std::string& where : wheres) TIDELINE_CHECK_OK(walk.walk(where));
  RecordingSurvey survey;
  survey.fields = walk.fields();
  survey.classes.assign(classes.begin(), classes.end());
  inputs.write(survey.mean, survey.std);
  targets.write(survey.target_mean, survey.target_std);
  return survey;
}

}  // namespace tideline::train
