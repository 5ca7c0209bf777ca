// The method `prune`.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method prune_method();

}  // namespace tideline::compression
