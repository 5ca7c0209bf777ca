// Tensors of DType::kString. Their data is each element in row-major order, as a 32-bit little-endian length and that many bytes.
// This is also the binary form of KServe's BYTES. Elements are any bytes, usually UTF-8. Pure; thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/tensor/tensor.h"

namespace tideline {

// The engine keeps each element in an object of 32 bytes, outside its memory limit.
inline constexpr std::size_t kStringElementsMax = std::size_t{1} << 22;
// Of one tensor's data, so that every length fits its 32 bits.
inline constexpr Bytes kStringTensorBytesMax = Bytes{1} << 31;
inline constexpr std::size_t kStringLengthBytes = sizeof(std::uint32_t);

// Whether Tideline has tensors of this type: numbers, booleans or strings.
inline bool is_tensor_type(DType dtype) { return dtype == DType::kString || element_bytes(dtype) > 0; }

// kInvalidArgument as byte_size(), or for more than kStringElementsMax.
Result<std::size_t> string_count(std::span<const std::int64_t> shape);

// byte_size(), or the size of a tensor of empty strings. That many zero bytes are valid data of every type.
Result<Bytes> least_byte_size(DType dtype, std::span<const std::int64_t> shape);

// For every type: kInvalidArgument unless the bytes are exactly the elements of the shape. Allocates nothing.
Status check_tensor_data(const TensorView& tensor);

// Views into the tensor's bytes. Errors as check_tensor_data(). REQUIRES: DType::kString.
Result<std::vector<std::string_view>> strings_of(const TensorView& tensor);

// Appends one element. kInvalidArgument if `data` would exceed kStringTensorBytesMax.
Status append_string(std::string& data, std::string_view element);

// The data of a tensor with these elements. Errors as append_string().
Result<Buffer> pack_strings(std::span<const std::string_view> elements);

// `text` with U+FFFD for each byte that is not part of a UTF-8 character, as JSON needs it.
std::string valid_utf8(std::string_view text);

}  // namespace tideline
