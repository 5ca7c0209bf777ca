// The method `hash`: HashedNets (docs/internals/model-compression.md).
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method hash_method();

}  // namespace tideline::compression
