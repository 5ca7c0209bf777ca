#include "models/output/floats.h"

#include <cstdint>

#include <fmt/format.h>

namespace tideline {
namespace {

Result<Bytes> bytes_of(const TensorView& tensor) {
  TIDELINE_TRY(const Bytes bytes, byte_size(tensor.spec->dtype, tensor.spec->shape));
  if (bytes == tensor.bytes.size()) return bytes;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("a step got {} bytes for {}", tensor.bytes.size(), describe(*tensor.spec))};
}

template <typename T>
std::vector<float> floats_from(std::span<const std::byte> bytes) {
  std::vector<float> values(bytes.size() / sizeof(T));
  for (std::size_t i = 0; i < values.size(); ++i) {
    T value = 0;
    std::memcpy(&value, bytes.data() + i * sizeof value, sizeof value);
    values[i] = static_cast<float>(value);
  }
  return values;
}

}  // namespace

Result<Floats> Floats::of_numbers(const TensorView& tensor) {
  if (!is_whole(tensor.spec->dtype)) return of(tensor);
  TIDELINE_CHECK_OK(bytes_of(tensor));
  Floats floats;
  floats.copy_ =
      tensor.spec->dtype == DType::kInt64 ? floats_from<std::int64_t>(tensor.bytes) : floats_from<std::int32_t>(tensor.bytes);
  return floats;
}

Result<Floats> Floats::of(const TensorView& tensor) {
  const TensorSpec& spec = *tensor.spec;
  if (!is_float(spec.dtype))
    return Error{ErrorCode::kInvalidArgument, fmt::format("a step reads float32 or float16, found {}", describe(spec))};
  TIDELINE_TRY(const Bytes bytes, bytes_of(tensor));
  Floats floats;
  const auto address = reinterpret_cast<std::uintptr_t>(tensor.bytes.data());
  if (spec.dtype == DType::kFloat32 && address % alignof(float) == 0) {
    floats.view_ = {reinterpret_cast<const float*>(tensor.bytes.data()), bytes / sizeof(float)};
    return floats;
  }
  floats.copy_.resize(bytes / element_bytes(spec.dtype));
  if (spec.dtype == DType::kFloat32) {
    if (bytes > 0) std::memcpy(floats.copy_.data(), tensor.bytes.data(), bytes);
    return floats;
  }
  for (std::size_t i = 0; i < floats.copy_.size(); ++i) {
    std::uint16_t half = 0;
    std::memcpy(&half, tensor.bytes.data() + i * sizeof half, sizeof half);
    floats.copy_[i] = float_from_float16(half);
  }
  return floats;
}

}  // namespace tideline
