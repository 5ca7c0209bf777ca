#include "models/data/numbers.h"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/tensor/half.h"

namespace tideline::train {
namespace {

template <class From>
void convert(const std::byte* from, std::size_t count, float* to) {
  for (std::size_t i = 0; i < count; ++i) {
    From number;
    std::memcpy(&number, from + i * sizeof number, sizeof number);
    to[i] = static_cast<float>(number);
  }
}

template <float (*kFloatOf)(std::uint16_t)>
void convert_half(const std::byte* from, std::size_t count, float* to) {
  for (std::size_t i = 0; i < count; ++i) {
    std::uint16_t bits = 0;
    std::memcpy(&bits, from + i * sizeof bits, sizeof bits);
    to[i] = kFloatOf(bits);
  }
}

}  // namespace

Result<Tensor> to_float32(const TensorView& from) {
  TensorSpec spec = *from.spec;
  spec.dtype = DType::kFloat32;
  TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
  const std::size_t count = bytes / sizeof(float);
  Buffer data(bytes);
  auto* const to = reinterpret_cast<float*>(data.data());
  const std::byte* const bits = from.bytes.data();
  switch (from.spec->dtype) {
    case DType::kFloat32: convert<float>(bits, count, to); break;
    case DType::kFloat64: convert<double>(bits, count, to); break;
    case DType::kFloat16: convert_half<float_from_float16>(bits, count, to); break;
    case DType::kBfloat16: convert_half<float_from_bfloat16>(bits, count, to); break;
    case DType::kUint8:
    case DType::kBool: convert<std::uint8_t>(bits, count, to); break;
    case DType::kInt8: convert<std::int8_t>(bits, count, to); break;
    case DType::kUint16: convert<std::uint16_t>(bits, count, to); break;
    case DType::kInt16: convert<std::int16_t>(bits, count, to); break;
    case DType::kUint32: convert<std::uint32_t>(bits, count, to); break;
    case DType::kInt32: convert<std::int32_t>(bits, count, to); break;
    case DType::kUint64: convert<std::uint64_t>(bits, count, to); break;
    case DType::kInt64: convert<std::int64_t>(bits, count, to); break;
    default: return Error{ErrorCode::kUnsupported, fmt::format("{} is not a numeric tensor", describe(*from.spec))};
  }
  return Tensor{std::move(spec), std::move(data)};
}

Result<Tensor> from_float32(Tensor from, DType dtype) {
  if (dtype == DType::kFloat32) return from;
  TensorSpec spec = from.spec;
  spec.dtype = dtype;
  TIDELINE_TRY(const Bytes bytes, byte_size(dtype, spec.shape));
  const auto* const numbers = reinterpret_cast<const float*>(from.data.data());
  const std::size_t count = from.data.size() / sizeof(float);
  Buffer data(bytes);
  if (dtype == DType::kFloat16) {
    std::transform(numbers, numbers + count, reinterpret_cast<std::uint16_t*>(data.data()), float16_from_float);
  } else if (dtype == DType::kFloat64) {
    std::copy_n(numbers, count, reinterpret_cast<double*>(data.data()));
  } else if (dtype == DType::kUint8) {
    std::transform(numbers, numbers + count, reinterpret_cast<std::uint8_t*>(data.data()), [](float number) {
      return static_cast<std::uint8_t>(number > 0 ? std::lround(std::min(number, 255.0F)) : 0);
    });
  } else {
    return Error{ErrorCode::kUnsupported, fmt::format("samples cannot be converted to {}", to_string(dtype))};
  }
  return Tensor{std::move(spec), std::move(data)};
}

}  // namespace tideline::train
