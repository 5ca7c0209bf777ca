// The `size` of a `boxes` step is the size of the model's input, which the input section states already. Pure; thread-safe.
#pragma once

#include <array>
#include <cstdint>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "models/output/output_section.h"

namespace tideline {

// What the input section says of the model's input.
struct StepSize {
  // Width and height; 0: there is no input section, and a step must state its own `size`.
  std::array<std::uint32_t, 2> size{0, 0};
  // The input's size differs from frame to frame. Relative boxes are then scaled to `size` (or to the step's own) as a nominal
  // size, and mapped to the picture from there.
  bool follows_picture = false;
};

// As read_output_section(node), but a step without `size` takes the input's, and one with another size is refused.
Result<OutputSection> read_output_section(const YamlNode& node, const StepSize& input);

}  // namespace tideline
