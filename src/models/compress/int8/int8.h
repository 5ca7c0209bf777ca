// The method `int8`: calibrated 8-bit quantisation in QDQ form, without training. Its levels leave fewer and fewer of the most
// sensitive layers in float. docs/internals/model-compression.md.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method int8_method();

}  // namespace tideline::compression
