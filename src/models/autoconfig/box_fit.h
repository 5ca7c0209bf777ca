// Whether a way to read boxes explains what a model put out. Internal to reading/; pure, thread-safe.
#pragma once

#include <cstdint>
#include <span>

#include "core/tensor/tensor.h"
#include "models/output/output_section.h"

namespace tideline {

enum class BoxFit : std::uint8_t {
  kRefused,      // the step does not accept the numbers
  kImplausible,  // its boxes are no objects of the picture
  kNoEvidence,   // there is no box to judge by
  kExplains,
};

// Decodes `outputs`, which the model made of a picture of width x height pixels, and judges the boxes with the highest scores.
BoxFit fit_of_boxes(const OutputStep& step, std::span<const TensorView> outputs, std::uint32_t width, std::uint32_t height);

enum class BoxMotion : std::uint8_t { kUnknown, kHorizontal, kVertical };

// How most boxes move from `before` to `after`, the outputs for the same image shifted to the right by `pixels`. They move
// vertically if the step takes y for x.
BoxMotion motion_of_boxes(const OutputStep& step, std::span<const TensorView> before, std::span<const TensorView> after,
                          std::uint32_t pixels);

}  // namespace tideline
