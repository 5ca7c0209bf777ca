// `model_sha256` of model.yaml: the weights with which its accuracies and its noise were measured.
#pragma once

#include <string>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline {

// The line of model.yaml.
inline std::string measured_weights_line(const Sha256& model) { return "model_sha256: \"" + model.hex() + "\"\n"; }

// Whether `measured` is the hash of the model in use, or of its `file`, which differs if inputs have replaced defaults.
bool has_measured_weights(const Sha256& measured, const Sha256& in_use, const std::string& file);

// For a caller that relies on `what` of `config`, such as "accuracy". kInvalidArgument if the config names other weights.
// One that cannot be read a second time, such as a pipe, passes.
Status check_measured_weights(const std::string& config, std::string_view what, const Sha256& in_use, const std::string& file);

// The text without that line.
std::string without_measured_weights(const std::string& yaml);

}  // namespace tideline
