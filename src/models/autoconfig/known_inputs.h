// The inputs that the exports in the table of signatures (signatures.h) take beside the image. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <optional>

#include "core/tensor/tensor.h"
#include "models/model/state_section.h"

namespace tideline {

// The value with which the model sees all of an image of width x height pixels, and gives boxes in those pixels. Nothing for an
// input whose name or shape is not known.
std::optional<ConstantSection> known_constant(const TensorSpec& input, std::uint32_t width, std::uint32_t height);

inline bool is_known_input(const TensorSpec& input) { return known_constant(input, 1, 1).has_value(); }

}  // namespace tideline
