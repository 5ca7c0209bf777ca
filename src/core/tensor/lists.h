// Lists of tensors, as a model takes and makes them.
#pragma once

#include <vector>

#include "core/tensor/tensor.h"

namespace tideline {

// The same values, not copied.
inline std::vector<TensorView> views_of(const std::vector<Tensor>& tensors) {
  std::vector<TensorView> views;
  for (const Tensor& tensor : tensors) views.push_back(view(tensor));
  return views;
}

inline std::vector<Tensor> copies_of(const std::vector<Tensor>& tensors) {
  std::vector<Tensor> copies;
  for (const Tensor& tensor : tensors) copies.push_back({tensor.spec, Buffer::copy_of(tensor.data.span())});
  return copies;
}

}  // namespace tideline
