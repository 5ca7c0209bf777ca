// A tensor's numbers as another element type. Pure; thread-safe.
#pragma once

#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline {

// Floats to floats but bfloat16, and whole numbers to whole numbers. Pictures as floats go from 0 to 1 or to 255, so nobody
// guesses.
bool converts(DType from, DType to);
// Floats become floats, rounded to the nearest; whole numbers become whole numbers. kInvalidArgument for any other pair of types,
// and, naming it, for a number that the new type does not have. NumPy makes float64 and int64 of everything that is not told
// otherwise, so this is what a reader of people's arrays wants before it compares types.
Result<Tensor> convert_tensor(Tensor tensor, DType to);

}  // namespace tideline
