// The parts of `tideline evaluate` for recordings, regressions and anomaly scores.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "models/data/targets.h"
#include "models/evaluate/evaluate.h"
#include "models/load/configured.h"

namespace tideline::app {

struct TargetArguments {
  std::string label;
  std::string target;  // names with commas between them
  std::size_t horizon = 0;
  bool anomaly = false;
  std::string readings;
};

void add_target_options(CLI::App& command, TargetArguments& arguments);
// kInvalidArgument for options that do not apply to `data`.
Result<train::Target> target_of(const TargetArguments& arguments, const std::string& data);

// REQUIRES: `data` is csv:.
Result<train::DataSet> read_recorded_samples(const TargetArguments& arguments, const train::Target& target,
                                             const std::string& data, const Configured& configured, const Model& model);

struct TargetEvaluation {
  train::Target target;
  std::string title;
  std::string report;  // a file, or empty
};
// Prints the errors of a regression, or the quality of an anomaly score. REQUIRES: the target is no class.
Status print_predictions(const Context& context, const TargetEvaluation& request, const Configured& configured,
                         const train::Predictions& predicted, const train::DataSet& data, const train::EvaluateOptions& options);

}  // namespace tideline::app
