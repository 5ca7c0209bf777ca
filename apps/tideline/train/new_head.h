// train --new-head: transfer learning on folders of images (train/transfer/new_head.h).
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "command.h"
#include "options/train_options.h"
#include "train/transfer/new_head.h"

namespace tideline::app {

struct NewHeadArguments {
  std::optional<std::string> images;  // set: a new head is trained
  std::string config;
  std::optional<double> quorum;
  train::NewHeadRequest request;
  std::vector<std::pair<std::string, const CLI::Option*>> options;  // that need --new-head, by name
};

// REQUIRES: the command has its other options, which these exclude.
void add_new_head_options(CLI::App& command, NewHeadArguments& arguments);
// Refuses the options of a new head where none is trained.
Status check_no_new_head(const NewHeadArguments& arguments);
// The `job` of `common` is the model.
Status run_new_head(const Context& context, const NewHeadArguments& arguments, const TrainArguments& common);

}  // namespace tideline::app
