// evaluate --exits: how many requests leave a model early, and what that costs and saves, against the threshold of its exits.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "models/evaluate/evaluate.h"
#include "models/load/configured.h"
#include "models/model/exit_rule.h"

namespace tideline::app {

struct ExitsQuestion {
  std::string model;  // a file
  std::string config;
  std::string title;  // of the page: which model on which data
  ExitMeasure measure = ExitMeasure::kEntropy;
  std::string svg;     // a figure's file; empty: none
  std::string report;  // the page's
  std::string curve;   // the file for `exit_curve` of model.yaml: the answer in JSON
  int threads = 1;
};

// kInvalidArgument where model.yaml names no exits.
Status evaluate_exits(const Context& context, const ExitsQuestion& question, const Configured& configured,
                      const train::DataSet& data, const train::EvaluateOptions& options);

}  // namespace tideline::app
