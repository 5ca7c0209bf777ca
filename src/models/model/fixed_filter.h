// Tells a filter that was written down, such as a blur, Sobel's or a wavelet, from one that was learned. Pure; thread-safe.
#pragma once

#include "models/model/model.h"

namespace tideline {

// Whether the op's largest weight has few magnitudes, each of them twice on average. Formulas and symmetries repeat values;
// training does not, except in binary or coarsely quantised layers.
bool has_fixed_filter(const Model& model, const Op& op);

}  // namespace tideline
