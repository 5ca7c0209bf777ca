// The method `svd`.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method svd_method();

}  // namespace tideline::compression
