// Numbers of any type as float32, and back: samples, labels and answers come in all of them. Pure; thread-safe.
#pragma once

#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline::train {

// float16, bfloat16, float32, float64, whole numbers and truth values, each to the nearest float32. kUnsupported for the others.
Result<Tensor> to_float32(const TensorView& from);
// To float16, float32, float64 or uint8 (rounded, and cut off at 0 and 255). kUnsupported for the others. REQUIRES: a float32
// tensor.
Result<Tensor> from_float32(Tensor from, DType dtype);

}  // namespace tideline::train
