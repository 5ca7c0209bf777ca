// Refit: fits a site's anomaly model again, to the readings of its training and to accepted periods. A value.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/series/kept_readings.h"
#include "models/signal/signal_section.h"

namespace tideline::accepted {

Result<series::KeptReadings> read_kept_file(const std::string& path);

struct FittedModel {
  std::string onnx;
  std::vector<std::pair<double, double>> ranges = {};  // of each field's average, in its own unit
};

struct Refit {
  // The paths of the model and of its model.yaml. kUnsupported if it has no readings beside it.
  static Result<Refit> open(const std::string& file, const std::string& config);
  // A model for the unchanged model.yaml, so the owner's edits stay. Without periods it is the model as it was trained.
  // REQUIRES: they have the model's fields.
  Result<FittedModel> fit_with(const std::vector<series::KeptBatch>& periods) const;

  SignalSection input;
  series::KeptReadings training;
};

}  // namespace tideline::accepted
