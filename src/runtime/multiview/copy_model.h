// A model that gives back what it is given. Internal.
#pragma once

#include <cstdint>
#include <string>

#include "core/tensor/tensor.h"

namespace tideline {

// `input` to `output`; an unknown dimension stays open.
std::string copy_model(const TensorSpec& input, const std::string& output);

}  // namespace tideline
