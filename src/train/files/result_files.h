// The writer of training: a model and its YAML, without losing what they replace.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

struct ResultFiles {
  std::string stem;  // of STEM.onnx and STEM.yaml
  std::string_view onnx;
  std::string_view config;               // empty: weights without a YAML
  std::vector<std::string> inputs = {};  // the files that the command has read
};

// If one of the two files is an input, or the YAML changes, both are first kept as NAME.previous, and `note` says so. The first
// NAME.previous that would be replaced becomes NAME.first, so that the original survives any number of runs.
Status write_result(const ResultFiles& files, const std::function<void(const std::string&)>& note);

}  // namespace tideline::train
