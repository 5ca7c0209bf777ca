// The method `fastfood`: the adaptive Fastfood transform of Deep Fried Convnets (docs/internals/model-compression.md).
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method fastfood_method();

}  // namespace tideline::compression
