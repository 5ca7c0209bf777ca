// Motion detection by region: whether a connected group of grid cells differs between two frames. Unlike a mean over the frame it
// sees small objects. Pure; thread-safe.
#pragma once

#include <cstdint>

#include "models/gates/picture_look.h"

namespace tideline {

// Luma and the two chroma planes are compared cell by cell. In each plane:
//  - the median difference is a change of exposure or white balance. It is motion when it reaches `threshold`, and is otherwise
//    subtracted;
//  - the noise is estimated from the median absolute deviation of the differences. The threshold rises to 4 standard deviations,
//    but at most to 3 x `threshold`, so that a change of most of the frame cannot pass for noise;
//  - a cell has changed when its difference reaches that threshold.
// True when at least `cells` changed cells touch, diagonals included. REQUIRES: cells >= 1, threshold >= 1.
bool has_changed_region(const PictureLook& a, const PictureLook& b, std::uint32_t cells, std::uint32_t threshold);

}  // namespace tideline
