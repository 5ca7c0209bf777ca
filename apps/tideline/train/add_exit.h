// train --add-exit: gives the model of a job one more exit (train/exits/add_exit.h).
#pragma once

#include <optional>
#include <string>

#include "command.h"

namespace tideline::app {

struct AddExitArguments {
  std::string cut;  // empty: no exit is added
  std::optional<double> joint;
};

void add_exit_options(CLI::App& command, AddExitArguments& arguments);
// `job`: its file; `out`: a folder for model.onnx and model.yaml.
Status run_add_exit(const Context& context, const AddExitArguments& arguments, const std::string& job, const std::string& out);

}  // namespace tideline::app
