// Finds float32 weights below 1.2e-38, which many processors multiply tens of times more slowly. Thread-safe.
#pragma once

#include <optional>
#include <string>

#include "models/model/model.h"

namespace tideline {

// A warning that names the layer with the largest share of them, if that share matters. Reads at most 64 kB of each weight.
std::optional<std::string> subnormal_warning(const Model& model);

}  // namespace tideline
