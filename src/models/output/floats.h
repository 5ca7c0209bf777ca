// The values of a tensor of floats, as float32. For output/, and for reading/, which looks at the same numbers.
#pragma once

#include <cmath>
#include <cstring>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/half.h"
#include "core/tensor/tensor.h"

namespace tideline {

inline float sigmoid(float x) { return 1.0F / (1.0F + std::exp(-x)); }

inline bool is_float(DType dtype) { return dtype == DType::kFloat32 || dtype == DType::kFloat16; }
inline bool is_whole(DType dtype) { return dtype == DType::kInt64 || dtype == DType::kInt32; }

// A view where the bytes are float32 already, a copy otherwise. The tensor must outlive it.
class Floats {
 public:
  // kInvalidArgument unless type and bytes fit.
  static Result<Floats> of(const TensorView& tensor);
  // The same, and int32 and int64 as the nearest float32.
  static Result<Floats> of_numbers(const TensorView& tensor);
  std::span<const float> values() const { return copy_.empty() ? view_ : std::span<const float>(copy_); }

 private:
  std::span<const float> view_;
  std::vector<float> copy_;
};

}  // namespace tideline
