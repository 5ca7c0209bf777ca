// The boxes of one image as a list, and as the float32[n,6] that the steps `boxes` and `nms` return. Pure; thread-safe.
#pragma once

#include <cstring>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/output/boxes.h"

namespace tideline {

inline constexpr std::int64_t kBoxRowNumbers = sizeof(Box) / sizeof(float);

// Nothing for a tensor of another type or shape.
inline std::optional<std::vector<Box>> box_rows(const Tensor& tensor) {
  std::vector<Box> rows(tensor.data.size() / sizeof(Box));
  if (tensor.spec.dtype != DType::kFloat32 || tensor.spec.shape != std::vector<std::int64_t>{std::ssize(rows), kBoxRowNumbers})
    return std::nullopt;
  if (!rows.empty()) std::memcpy(rows.data(), tensor.data.data(), rows.size() * sizeof(Box));
  return rows;
}

inline Tensor box_tensor(std::string name, std::span<const Box> rows) {
  Buffer data = Buffer::copy_of(std::as_bytes(rows));
  return {{std::move(name), DType::kFloat32, {std::ssize(rows), kBoxRowNumbers}}, std::move(data)};
}

}  // namespace tideline
