// An anomaly detector or a forecaster from one file of readings, without a job file (docs/guides/sensors.md).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "train/job/job.h"

namespace tideline::train {

// What is not given is taken from an earlier model in `out`, and otherwise from the data.
struct SensorModelRequest {
  std::string file;
  std::string out;                      // a folder
  std::optional<std::string> forecast;  // the column; none: an anomaly detector
  bool autoencoder = false;             // instead of the closed-form anomaly model
  std::optional<std::uint32_t> horizon;
  std::optional<std::uint32_t> window;
  std::vector<std::string> fields;
  std::string readings;  // a YAML map of the keys for parsing
};

struct SensorModelControl {
  // Trains the job into FOLDER/trained. Not called for the closed form.
  std::function<Status(const Job& job, const std::string& folder)> run;
  std::function<void(const std::string&)> note;
};

// Writes model.onnx, model.yaml, report.json and for the closed form report.html and model.readings, and returns that report
// (docs/internals/formats/other-output.md). Of an existing model.yaml it changes only what the weights depend on, and thresholds
// that the user has not edited. kInvalidArgument if `out` holds another kind of model, or the file is too short.
Result<nlohmann::json> train_sensor_model(SensorModelRequest request, const SensorModelControl& control);

}  // namespace tideline::train
