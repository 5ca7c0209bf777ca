#include "core/tensor/convert.h"

#include <cmath>
#include <cstring>
#include <type_traits>
#include <utility>

#include <fmt/format.h>

#include "core/tensor/half.h"

namespace tideline {
namespace {

Error refused(const TensorSpec& spec, DType to, std::string_view why) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} cannot become {}: {}", describe(spec), to_string(to), why)};
}

// Calls `use` with a value of the C++ type of `dtype`; false for types that are no whole numbers.
template <typename Use>
bool with_whole(DType dtype, const Use& use) {
  switch (dtype) {
    case DType::kUint8:
    case DType::kBool: return use(std::uint8_t{}), true;
    case DType::kInt8: return use(std::int8_t{}), true;
    case DType::kUint16: return use(std::uint16_t{}), true;
    case DType::kInt16: return use(std::int16_t{}), true;
    case DType::kUint32: return use(std::uint32_t{}), true;
    case DType::kInt32: return use(std::int32_t{}), true;
    case DType::kUint64: return use(std::uint64_t{}), true;
    case DType::kInt64: return use(std::int64_t{}), true;
    default: return false;
  }
}

bool is_float(DType dtype) {
  return dtype == DType::kFloat16 || dtype == DType::kBfloat16 || dtype == DType::kFloat32 || dtype == DType::kFloat64;
}

template <typename T>
T load(const std::byte* from) {
  T value{};
  std::memcpy(&value, from, sizeof value);
  return value;
}

double load_float(DType dtype, const std::byte* from) {
  if (dtype == DType::kFloat64) return load<double>(from);
  if (dtype == DType::kFloat32) return load<float>(from);
  const auto bits = load<std::uint16_t>(from);
  return dtype == DType::kFloat16 ? float_from_float16(bits) : float_from_bfloat16(bits);
}

void store_float(DType dtype, double value, std::byte* to) {
  const auto single = static_cast<float>(value);
  if (dtype == DType::kFloat64) {
    std::memcpy(to, &value, sizeof value);
  } else if (dtype == DType::kFloat32) {
    std::memcpy(to, &single, sizeof single);
  } else {
    const std::uint16_t half = float16_from_float(single);
    std::memcpy(to, &half, sizeof half);
  }
}

}  // namespace

bool converts(DType from, DType to) {
  const auto nothing = [](auto) {};
  if (from == to || (is_float(from) && is_float(to) && to != DType::kBfloat16)) return true;
  return to != DType::kBool && with_whole(from, nothing) && with_whole(to, nothing);
}

Result<Tensor> convert_tensor(Tensor tensor, DType to) {
  const DType from = tensor.spec.dtype;
  if (from == to) return tensor;
  const std::size_t old_width = element_bytes(from);
  const std::size_t width = element_bytes(to);
  if (!converts(from, to)) return refused(tensor.spec, to, "convert the numbers and save them again");
  TIDELINE_TRY(const Bytes bytes, byte_size(to, tensor.spec.shape));
  Buffer made(bytes);
  const std::size_t count = bytes / width;
  const std::byte* const source = tensor.data.data();
  if (is_float(to)) {
    for (std::size_t i = 0; i < count; ++i) {
      const double value = load_float(from, source + i * old_width);
      store_float(to, value, made.data() + i * width);
      if (std::isfinite(value) && !std::isfinite(load_float(to, made.data() + i * width)))
        return refused(tensor.spec, to, fmt::format("{} is too large for it", value));
    }
  } else {
    std::string misfit;
    with_whole(from, [&](auto old) {
      with_whole(to, [&](auto fresh) {
        using Old = decltype(old);
        using Fresh = decltype(fresh);
        for (std::size_t i = 0; i < count && misfit.empty(); ++i) {
          const Old value = load<Old>(source + i * old_width);
          if (!std::in_range<Fresh>(value)) misfit = fmt::format("it has no {}", value);
          const auto same = static_cast<Fresh>(value);  // NOLINT(bugprone-signed-char-misuse): numbers, not characters
          std::memcpy(made.data() + i * width, &same, sizeof same);
        }
      });
    });
    if (!misfit.empty()) return refused(tensor.spec, to, misfit);
  }
  tensor.spec.dtype = to;
  tensor.data = std::move(made);
  return tensor;
}

}  // namespace tideline
