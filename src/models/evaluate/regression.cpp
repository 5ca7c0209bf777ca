#include "models/evaluate/regression.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::train {
namespace {

Error regression_error(const std::string& message) { return Error{ErrorCode::kInvalidArgument, message}; }

Status check_predictions(const Predictions& predicted, std::size_t samples, std::size_t width, std::string_view what) {
  if (predicted.values.size() != samples * width)
    return regression_error(
        fmt::format("the model returns {} values for each sample, but {}", predicted.values.size() / samples, what));
  const auto wrong = std::ranges::find_if(predicted.values, [](float value) { return !std::isfinite(value); });
  if (wrong == predicted.values.end()) return {};
  return regression_error(fmt::format("the model returns {} for sample {}: check the samples, and how they are normalised",
                                      *wrong, static_cast<std::size_t>(wrong - predicted.values.begin()) / width));
}

// One sample as the model takes it.
Result<std::vector<float>> model_input(const DataSet& data, std::uint32_t row, const Predictions& predicted,
                                       const EvaluateOptions& options) {
  const SampleForm form{.shape = predicted.sample_shape, .mean = options.mean, .std = options.std};
  TIDELINE_TRY(const Tensor sample, make_batch(data, {&row, 1}, form));
  const std::span values(reinterpret_cast<const float*>(sample.data.data()), sample.data.size() / sizeof(float));
  return std::vector<float>(values.begin(), values.end());
}

// Over the numbers first, first + step, ...
RegressionErrors errors_of(std::span<const float> targets, std::size_t first, std::size_t step, const auto& predict) {
  double absolute = 0, square = 0, count = 0;
  for (std::size_t i = first; i < targets.size(); i += step) {
    const double error = static_cast<double>(predict(i)) - targets[i];
    absolute += std::abs(error);
    square += error * error;
    ++count;
  }
  return {absolute / count, std::sqrt(square / count)};
}

nlohmann::json errors_json(const RegressionErrors& errors) { return {{"mae", errors.mae}, {"rmse", errors.rmse}}; }

nlohmann::json part_json(const RegressionResult::Part& part) {
  nlohmann::json json = errors_json(part.model);
  json["baselines"]["mean"] = errors_json(part.mean);
  if (part.last_value) json["baselines"]["last_value"] = errors_json(*part.last_value);
  return json;
}

report::Table::Cell measure_cell(double value) { return {fmt::format("{:.5g}", value), value}; }

// The probability that an anomalous sample scores higher than a normal one; ties count half. REQUIRES: `normal` is sorted.
double area_under_curve(const std::vector<double>& normal, const std::vector<double>& anomalous) {
  double wins = 0;
  for (const double score : anomalous) {
    const auto ties = std::ranges::equal_range(normal, score);
    wins += static_cast<double>(ties.begin() - normal.begin()) + static_cast<double>(ties.size()) / 2;
  }
  return wins / static_cast<double>(normal.size()) / static_cast<double>(anomalous.size());
}

}  // namespace

Result<RegressionResult> judge_regression(const Predictions& predicted, const DataSet& data, const EvaluateOptions& options) {
  std::vector<float> inputs;
  for (std::uint32_t row = 0; data.targets.empty() && row < data.size(); ++row) {
    TIDELINE_TRY(const std::vector<float> sample, model_input(data, row, predicted, options));
    inputs.insert(inputs.end(), sample.begin(), sample.end());
  }
  const std::vector<float>& targets = data.targets.empty() ? inputs : data.targets;
  const std::size_t width = targets.size() / data.size(), fields = data.target_fields.size();
  TIDELINE_CHECK_OK(check_predictions(predicted, data.size(), width, fmt::format("each has {} target values", width)));
  std::vector<double> means(width);
  for (std::size_t i = 0; i < targets.size(); ++i) means[i % width] += targets[i] / static_cast<double>(data.size());
  const auto part = [&](std::size_t first, std::size_t step) {
    RegressionResult::Part made{.field = step > 1 || fields == 1 ? data.target_fields[first] : std::string("all"),
                                .model = errors_of(targets, first, step, [&](std::size_t i) { return predicted.values[i]; }),
                                .mean = errors_of(targets, first, step, [&](std::size_t i) { return means[i % width]; }),
                                .last_value = {}};
    if (!data.last_values.empty())
      made.last_value =
          errors_of(targets, first, step, [&](std::size_t i) { return data.last_values[i / width * fields + i % fields]; });
    return made;
  };
  RegressionResult result{.samples = data.size(), .all = part(0, 1), .by_field = {}};
  for (std::size_t field = 0; fields > 1 && field < fields; ++field) result.by_field.push_back(part(field, fields));
  return result;
}

nlohmann::json regression_json(const RegressionResult& result) {
  nlohmann::json json = part_json(result.all);
  json["samples"] = result.samples;
  for (const RegressionResult::Part& part : result.by_field) json["fields"][part.field] = part_json(part);
  return json;
}

report::Table regression_table(const RegressionResult& result) {
  report::Table table({{"target", "target", report::Table::kLeft},
                       {"predictor", "predictor", report::Table::kLeft},
                       {"MAE", "mae"},
                       {"RMSE", "rmse"}});
  for (const RegressionResult::Part& part : result.by_field.empty() ? std::vector{result.all} : result.by_field) {
    const auto add = [&](const char* predictor, const RegressionErrors& errors) {
      table.add({part.field, predictor, measure_cell(errors.mae), measure_cell(errors.rmse)});
    };
    add("model", part.model);
    if (part.last_value) add("last value", *part.last_value);
    add("mean", part.mean);
  }
  return table;
}

Result<AnomalyResult> judge_anomalies(const Predictions& scores, const DataSet& data, std::span<const std::int32_t> labels,
                                      const EvaluateOptions& options, std::optional<double> threshold) {
  TIDELINE_CHECK_OK(check_predictions(scores, data.size(), 1,
                                      "an anomaly score is one value: give model.onnx of the training, not trained.onnx"));
  std::vector<double> normal, anomalous, normal_squares, anomalous_squares;
  for (std::uint32_t row = 0; row < data.size(); ++row) {
    TIDELINE_TRY(const std::vector<float> sample, model_input(data, row, scores, options));
    (labels[row] == 0 ? normal : anomalous).push_back(scores.values[row]);
    (labels[row] == 0 ? normal_squares : anomalous_squares)
        .push_back(std::inner_product(sample.begin(), sample.end(), sample.begin(), 0.0));
  }
  std::ranges::sort(normal);
  std::ranges::sort(normal_squares);
  AnomalyResult result{
      .normal = normal.size(), .anomalous = anomalous.size(), .auc = {}, .baseline_auc = {}, .threshold = threshold};
  if (!normal.empty()) {
    result.median = normal[normal.size() / 2];
    result.largest = normal.back();
    result.suggested_threshold = normal[normal.size() - 1 - normal.size() / 1000];
  }
  if (!normal.empty() && !anomalous.empty()) {
    result.auc = area_under_curve(normal, anomalous);
    result.baseline_auc = area_under_curve(normal_squares, anomalous_squares);
  }
  if (threshold) {
    const auto is_alert = [&](double score) { return score > *threshold; };
    result.false_alerts = static_cast<std::size_t>(std::ranges::count_if(normal, is_alert));
    result.detected = static_cast<std::size_t>(std::ranges::count_if(anomalous, is_alert));
  }
  return result;
}

nlohmann::json anomaly_json(const AnomalyResult& result) {
  nlohmann::json json{{"samples", result.normal + result.anomalous}, {"anomalous", result.anomalous}};
  if (result.normal > 0)
    json.update({{"median_score", result.median},
                 {"largest_score", result.largest},
                 {"suggested_threshold", result.suggested_threshold}});
  if (result.auc) json.update({{"auc", *result.auc}, {"baseline_auc", *result.baseline_auc}});
  if (result.threshold)
    json.update({{"threshold", *result.threshold}, {"false_alerts", result.false_alerts}, {"detected", result.detected}});
  return json;
}

report::Table anomaly_table(const AnomalyResult& result) {
  report::Table table({{"measure", "measure", report::Table::kLeft}, {"value", "value"}});
  table.add({"normal samples", result.normal});
  if (result.anomalous > 0) table.add({"anomalous samples", result.anomalous});
  if (result.normal > 0) {
    table.add({"median normal score", measure_cell(result.median)});
    table.add({"largest normal score", measure_cell(result.largest)});
    table.add({"suggested threshold", measure_cell(result.suggested_threshold)});
  }
  if (result.auc) {
    table.add({"AUC", measure_cell(*result.auc)});
    table.add({"AUC of the input's mean square", measure_cell(*result.baseline_auc)});
  }
  if (result.threshold) {
    table.add({"threshold", measure_cell(*result.threshold)});
    table.add({"normal samples above it", result.false_alerts});
    if (result.anomalous > 0) table.add({"anomalous samples above it", result.detected});
  }
  return table;
}

}  // namespace tideline::train
