// NumPy's arrays of text, as .npy files hold them: elements of one width, padded with zeros. Pure; thread-safe.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/tensor/tensor.h"

namespace tideline {

struct NpyText {
  std::size_t unit_bytes = 0;  // 4: `str`, in UTF-32; 1: `bytes`
  std::size_t units = 0;       // of each element; above 0
  std::size_t width() const { return unit_bytes * units; }
};
// Of "<U12" or "|S12". Nothing for any other type.
std::optional<NpyText> npy_text_type(std::string_view descr);

// Little-endian elements as the data of a string tensor. kCorrupt for a number that is no Unicode character.
Result<Buffer> strings_from_npy(std::span<const std::byte> padded, const NpyText& type);

struct NpyStrings {
  std::string descr;
  std::string data;
};
// `str` if all elements are UTF-8, otherwise `bytes`. kInvalidArgument for invalid data, or if padding makes it too large.
Result<NpyStrings> strings_to_npy(const TensorView& tensor);

}  // namespace tideline
