// Pixels to a JPEG file, and a part of a picture by itself. Pure; thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "core/base/result.h"
#include "core/image/image.h"

namespace tideline {

// Baseline JPEG of a colour (RGB) or grey picture; `quality` from 1 to 100.
Result<std::vector<std::byte>> encode_jpeg(const ImageView& image, int quality);

// What lies inside a rectangle of any direction, turned upright: corners x1, y1 .. x4, y4 clockwise from the upper left one, in
// pixels of the picture. As many pixels as the sides are long, bilinear; what lies outside the picture repeats its edge.
// kInvalidArgument for sides below one pixel, above the picture's diagonal, or that are no numbers.
Result<Image> cut_out(const ImageView& image, const std::array<double, 8>& corners);

}  // namespace tideline
