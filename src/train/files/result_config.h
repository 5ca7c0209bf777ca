// The model.yaml of a trained model: what training has used and measured, and what still holds of the model's own YAML.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/evaluate/evaluate.h"
#include "train/files/own_config.h"
#include "train/job/job.h"

namespace tideline::train {

struct TrainedClassifier {
  std::string output = {};  // empty: the first
  std::size_t width = 0;    // its classes
  std::optional<double> accuracy = {};
  std::vector<ExitSection> exits = {};
};

// `version`, the job's input, and the noise. `test` may be empty.
std::string config_start(const Job& job, const OwnConfig& own, const Graph& graph, const DataSet& test, const Note& note);

// The whole file. kInvalidArgument if the classes cannot be labels.
Result<std::string> classifier_config(const Job& job, const OwnConfig& own, const Graph& graph, const DataSet& test,
                                      const TrainedClassifier& trained, const Note& note);

// Of one output of the model, by the engine that serves it.
Result<Evaluation> evaluate_output(Engine& engine, const Job& job, const std::string& onnx, const std::string& output,
                                   const DataSet& test, const EvaluateControl& control);

}  // namespace tideline::train
