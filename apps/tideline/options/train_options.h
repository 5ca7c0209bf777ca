// What `tideline train` and `tideline-train run` take: one command line, so that the first can hand it to the second as it is.
#pragma once

#include <string>

#include "command.h"
#include "train/session/conduct.h"

namespace tideline::app {

struct TrainArguments : train::RunRequest {
  std::string report;  // the page
};

void add_train_options(CLI::App& command, TrainArguments& arguments, Context& context);
// Of `tideline train` and `tideline-train run`: where the workers are.
void add_cluster_option(CLI::App& command, TrainArguments& arguments);
// Of `tideline local train` and, under other names, `tideline-train run`: what is emulated.
void add_emulation_options(CLI::App& command, TrainArguments& arguments);
// The path of tideline-train, beside this program. kUnsupported, saying how to get it, when it is not there.
Result<std::string> training_program();

}  // namespace tideline::app
