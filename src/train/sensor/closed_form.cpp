#include "train/sensor/closed_form.h"

#include <algorithm>
#include <chrono>
#include <cmath>

#include <fmt/ranges.h>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/series/kept_readings.h"
#include "train/anomaly/input_name.h"
#include "train/report/report.h"
#include "train/sensor/extremes.h"

namespace tideline::train {
namespace {

enum class RecordingPart : std::uint8_t { kTrain, kTest, kAll };

FieldColumns columns_of(const Recording& recording, RecordingPart part) {
  FieldColumns result{.columns = std::vector<Column>(recording.fields.size()), .interval_ms = recording.interval_ms};
  std::size_t train = 0, test = 0;
  for (std::size_t number = 0; number < recording.sensors.size(); ++number) {
    const Recording::Sensor& sensor = recording.sensors[number];
    for (; part != RecordingPart::kTest && train < sensor.train_end; ++train)
      result.append(recording.train[train], number, false);
    for (bool continues = part == RecordingPart::kAll && sensor.is_run_divided;
         part != RecordingPart::kTrain && test < sensor.test_end; ++test, continues = false)
      result.append(recording.test[test], number, continues);
  }
  return result;
}

std::string quoted_names(const std::vector<std::string>& names) {
  return printable(fmt::format("'{}'", fmt::join(names, "', '")), 400);
}

}  // namespace

Result<ClosedForm> ClosedForm::fit(const Recording& recording, std::uint32_t window) {
  const auto start = std::chrono::steady_clock::now();
  ClosedForm fitted;
  fitted.about_ = {.fields = recording.fields, .interval_ms = recording.interval_ms};
  for (const Recording::Sensor& sensor : recording.sensors) fitted.about_.sensors.push_back(sensor.name);
  fitted.readings_ = columns_of(recording, RecordingPart::kAll);
  for (std::size_t field = 0; field < recording.fields.size(); ++field)
    if (const Moments all = moments_of(fitted.readings_.columns[field]); std::max(-all.min, all.max) > kMagnitudeMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' has a reading beyond {:g}: remove extreme values from the file",
                                                            printable(recording.fields[field]), kMagnitudeMax)};
  for (std::size_t field = 0; field < recording.fields.size(); ++field)
    for (std::string& note : describe_extremes(recording.fields[field], fitted.readings_.columns[field], recording.times_ms))
      fitted.extremes_.push_back(std::move(note));
  const AnomalyModel trial = fit_anomaly_model(columns_of(recording, RecordingPart::kTrain), window);
  fitted.held_out_ = evaluate_anomaly_model(trial, columns_of(recording, RecordingPart::kTest));
  fitted.model_ = fit_anomaly_model(fitted.readings_, window);
  fitted.onnx_ = with_input_name(anomaly_onnx(fitted.model_), recording.input_name);
  fitted.seconds_ = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  return fitted;
}

std::string ClosedForm::config() const {
  return fmt::format(
      "version: 1\ninput:\n  mean: [{}]\n  std: [{}]\n  fields: {}\n  layout: nlc\n  type: series\n  window: {{length: {}}}\n"
      "values:\n  - {{name: anomaly, above: {}}}\n",
      fmt::join(model_.mean, ", "), fmt::join(model_.std, ", "),
      nlohmann::json(about_.fields).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), model_.window,
      kAnomalyThreshold);
}

std::string ClosedForm::readings() const {
  std::string bytes = series::write_kept_readings({about_.fields, about_.interval_ms});
  const std::size_t fields = about_.fields.size();
  for (const Stretch& stretch : readings_.stretches) {
    series::KeptBatch batch{.sensor = about_.sensors[stretch.sensor],
                            .values = std::vector<float>((stretch.end - stretch.begin) * fields)};
    for (std::size_t at = 0; at < batch.values.size(); ++at)
      batch.values[at] = readings_.columns[at % fields][stretch.begin + at / fields];
    series::append_kept_batch(batch, bytes);
  }
  return bytes;
}

nlohmann::json ClosedForm::report(const Job& job, const std::string& file) const {
  const auto errors = [](const PredictionErrors& of) { return nlohmann::json{{"mae", of.mae}, {"rmse", of.rmse}}; };
  nlohmann::json result = errors(held_out_.errors);
  result["samples"] = held_out_.windows;
  result["baselines"]["mean"] = errors(held_out_.errors_of_mean);
  result["anomaly"] = {{"samples", held_out_.windows},
                       {"anomalous", 0},
                       {"median_score", held_out_.median_score},
                       {"largest_score", held_out_.largest_score},
                       {"suggested_threshold", kAnomalyThreshold}};
  const double loss = held_out_.errors.rmse * held_out_.errors.rmse;
  const TrainReport run{
      .rounds = {{.round = 1, .loss = loss, .test_loss = loss, .seconds = seconds_, .workers = 1, .mae = held_out_.errors.mae}},
      .bytes_by_worker = {0},
      .samples_by_worker = {readings_.columns.front().size()}};
  nlohmann::json json = nlohmann::json::parse(write_report(job, run, "", sha256(onnx_).hex(), result.dump()));
  // Programs that read the report find every key; those of gradient descent have no value.
  nlohmann::json& settings = json["job"];
  const nlohmann::json leaves = settings.flatten();
  for (const auto& [path, value] : leaves.items())
    if (!path.starts_with("/data/input/")) settings[nlohmann::json::json_pointer(path)] = nullptr;
  settings.merge_patch({{"version", 1}, {"workers", 1}, {"rounds", 1}, {"strategy", {{"name", kClosedFormMethod}}}});
  settings["data"].update({{"train", "csv:" + file}, {"target", "input"}});
  settings["data"]["input"].update({{"mean", model_.mean}, {"std", model_.std}});
  return json;
}

nlohmann::json ClosedForm::summary() const {
  nlohmann::json json{{"held_out_alerts", held_out_.alerts}};
  for (std::size_t field = 0; field < about_.fields.size(); ++field) {
    const FieldSummary summary = summarise_field(model_, field);
    json["normal"].push_back(
        {{"field", about_.fields[field]}, {"low", summary.low}, {"high", summary.high}, {"checks", summary.checks}});
  }
  return json;
}

std::vector<std::string> ClosedForm::notes() const {
  std::vector<std::string> notes, slow;
  for (std::size_t field = 0; field < about_.fields.size(); ++field)
    if (summarise_field(model_, field).is_slow) slow.push_back(about_.fields[field]);
  if (!slow.empty())
    notes.push_back(fmt::format("the recording shows few rises and falls of {}, so the normal range is uncertain; record longer",
                                quoted_names(slow)));
  notes.insert(notes.end(), extremes_.begin(), extremes_.end());
  if (const std::size_t fields = about_.fields.size();
      fields > kRelatedFieldsMax || readings_.columns.front().size() < kReadingsForEachWeight * fields)
    notes.push_back(
        fmt::format("relations between fields are not checked: that needs {} readings for each field, and at most {} fields",
                    kReadingsForEachWeight, kRelatedFieldsMax));
  if (held_out_.alerts > 0)
    notes.push_back(
        fmt::format("{} of {} windows of the last fifth are unlike the rest, and now count as normal; if they are a "
                    "fault, cut it out and train again, and otherwise record longer",
                    held_out_.alerts, held_out_.windows));
  return notes;
}

std::string ClosedForm::page(const std::string& file, double threshold) const {
  AnomalyPage about = about_;
  about.title = "Anomaly detector for " + file;
  about.lead = fmt::format("Fitted to {} readings. A window of {} alerts when its score is above {:g}.",
                           readings_.columns.front().size(), model_.window, threshold);
  about.notes = notes();
  about.threshold = threshold;
  return anomaly_page(about, model_, readings_).finish();
}

}  // namespace tideline::train
