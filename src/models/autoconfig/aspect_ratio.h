// Input sizes with the aspect ratio of a camera's frames, for models whose sizes are dynamic. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline {

// Width over height of the image as it is displayed. Errors of reading the file and of image_info().
Result<double> aspect_ratio_of(const std::string& image_file);

// Sizes (width, height) to try in place of `usual`, the smallest first. The longer side keeps its length, so objects keep their
// scale; the other is rounded up to a multiple of 32, then of 64, the usual strides. REQUIRES: aspect_ratio > 0.
std::vector<std::array<std::uint32_t, 2>> sizes_with_aspect_ratio(std::array<std::uint32_t, 2> usual, double aspect_ratio);

}  // namespace tideline
