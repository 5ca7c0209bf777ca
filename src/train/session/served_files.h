// What a run writes beside the trained weights, so that the model can be served as it was trained: model.onnx and model.yaml.
#pragma once

#include <optional>
#include <string>

#include "core/base/cancel.h"
#include "models/evaluate/regression.h"
#include "train/job/job.h"
#include "train/run/coordinator.h"

namespace tideline::train {

struct OwnConfig;

struct ServedFiles {
  std::string onnx;  // empty if it could not be made
  std::string config;
  // On the test data, by the inference engine.
  std::optional<RegressionResult> regression;
  std::optional<AnomalyResult> anomaly;
  std::vector<std::string> notes;
};

// `trained`: the model with the trained output as its first. `width`: the numbers of that output for one sample. `test` may be
// empty. An evaluation that fails becomes a note, so that the weights are saved all the same.
Result<ServedFiles> make_served_files(const Job& job, const OwnConfig& own, const std::string& trained, std::size_t width,
                                      const DataSet& test, const TrainReport& report);

}  // namespace tideline::train
