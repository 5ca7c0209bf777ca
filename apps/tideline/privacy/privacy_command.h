// The command line of `tideline privacy`, which `tideline-train privacy` takes too.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "train/leakage/request.h"

namespace tideline::app {

struct PrivacyArguments {
  train::leakage::Request request;
  std::string out;  // empty: beside the model
  std::string report;
  std::string save_images;
};

void add_privacy_options(CLI::App& command, PrivacyArguments& arguments, Context& context);
// The words that give these arguments again.
std::vector<std::string> privacy_words(const PrivacyArguments& arguments);

}  // namespace tideline::app
