// The default of `train --anomaly`: fits the closed-form model (train/anomaly) to a recording, and judges it. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "train/anomaly/anomaly_page.h"
#include "train/job/job.h"
#include "train/sensor/recording.h"

namespace tideline::train {

// `sensor_model.method` in report.json.
inline constexpr const char* kClosedFormMethod = "closed-form";

class ClosedForm {
 public:
  // Fits the training part and scores the held-out part; then fits the whole recording. kInvalidArgument for extreme values.
  // REQUIRES: both parts have a window.
  static Result<ClosedForm> fit(const Recording& recording, std::uint32_t window);

  const std::string& onnx() const { return onnx_; }
  std::string config() const;
  // The recording as a file of kept readings.
  std::string readings() const;
  // With the keys that a run of `job`, the autoencoder's, has (docs/internals/formats/other-output.md).
  nlohmann::json report(const Job& job, const std::string& file) const;
  // Further keys of its `sensor_model`.
  nlohmann::json summary() const;
  // What the user should know about the recording.
  std::vector<std::string> notes() const;
  std::string page(const std::string& file, double threshold) const;

 private:
  AnomalyPage about_;
  FieldColumns readings_;
  AnomalyModel model_;
  std::string onnx_;
  std::vector<std::string> extremes_;  // notes
  double seconds_ = 0;
  AnomalyEvaluation held_out_;
};

}  // namespace tideline::train
