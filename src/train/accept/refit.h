// Refit: fits a site's anomaly model again, to the readings of its training, and adds accepted periods. A value.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/series/kept_readings.h"
#include "models/signal/signal_section.h"
#include "train/anomaly/accepted_levels.h"

namespace tideline::accepted {

Result<series::KeptReadings> read_kept_file(const std::string& path);

struct Refit {
  // The paths of the model and of its model.yaml. kUnsupported if it has no readings beside it.
  static Result<Refit> open(const std::string& file, const std::string& config);

  // Each period is one sensor's readings. REQUIRES: they have the model's fields, and a reading.
  using Periods = std::vector<std::vector<series::KeptBatch>>;
  struct Fitted {
    std::string onnx;  // for the unchanged model.yaml, so the owner's edits stay
    std::vector<train::AcceptedChange> changes;
  };
  // Without periods it is the model as it was trained.
  Result<Fitted> fit_with(const Periods& periods) const;

  SignalSection input;
  double threshold = train::kAnomalyThreshold;  // the owner's, if that is lower
  series::KeptReadings training;
};

}  // namespace tideline::accepted
