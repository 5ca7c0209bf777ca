// The method `xnor`: binary weights and inputs, with retraining. docs/internals/model-compression.md.
#pragma once

#include "models/compress/method.h"

namespace tideline::compression {

Method xnor_method();

}  // namespace tideline::compression
