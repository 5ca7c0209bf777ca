// The errors of a regression and the quality of an anomaly score, each beside what a trivial predictor reaches. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "core/report/table.h"
#include "models/evaluate/evaluate.h"

namespace tideline::train {

// In the units of the targets.
struct RegressionErrors {
  double mae = 0;
  double rmse = 0;
};

struct RegressionResult {
  struct Part {
    std::string field;
    RegressionErrors model;
    RegressionErrors mean;                       // of predicting each output's mean over these very samples
    std::optional<RegressionErrors> last_value;  // of a forecast: of repeating the window's last reading
  };
  std::size_t samples = 0;
  Part all;
  std::vector<Part> by_field;  // empty unless there are several
};

// `predicted`: a row for each sample, compared with data.targets, or without those with the samples as the model takes them.
// kInvalidArgument if the rows have another length, or a prediction is not finite.
Result<RegressionResult> judge_regression(const Predictions& predicted, const DataSet& data, const EvaluateOptions& options);
// Keys: docs/internals/formats/other-output.md.
nlohmann::json regression_json(const RegressionResult& result);
report::Table regression_table(const RegressionResult& result);

struct AnomalyResult {
  std::size_t normal = 0;  // samples
  std::size_t anomalous = 0;
  // Of the normal samples' scores; all 0 without any.
  double median = 0;
  double largest = 0;
  double suggested_threshold = 0;  // their 99.9th percentile: at most one in 1000 lies above it
  // The area under the ROC curve, if there are samples of both kinds. The baseline scores a sample by its mean square.
  std::optional<double> auc;
  std::optional<double> baseline_auc;
  std::optional<double> threshold;
  std::size_t false_alerts = 0;  // normal samples above the threshold
  std::size_t detected = 0;      // anomalous ones
};

// `scores`: one for each sample; labels other than 0 are anomalous. kInvalidArgument as above.
Result<AnomalyResult> judge_anomalies(const Predictions& scores, const DataSet& data, std::span<const std::int32_t> labels,
                                      const EvaluateOptions& options, std::optional<double> threshold);
nlohmann::json anomaly_json(const AnomalyResult& result);
report::Table anomaly_table(const AnomalyResult& result);

}  // namespace tideline::train
