// Brings a model into the form that methods expect, without changing what it computes beyond rounding.
#pragma once

#include "models/compress/graph_edit.h"
#include "models/engine/engine.h"

namespace tideline::compression {

// Gives each Conv, Gemm and MatMul its weights as an initialiser of its own, and its bias as one value for each channel, however
// they are stored (constants.h). Folds a Gemm's factors, and a BatchNormalization, scale or bias behind a Conv or Gemm. Call
// finish() afterwards. `engine` evaluates constants.
Status normalise(onnx::ModelProto& model, Engine& engine);

}  // namespace tideline::compression
