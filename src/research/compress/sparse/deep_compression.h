// The method `deep-compression`.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method deep_compression_method();

}  // namespace tideline::compression
