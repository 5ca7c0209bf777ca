// Safetensors files: named tensors, as most trained networks are published. Read in place, nothing is copied.
//
// Pure function; thread-safe. Format: 8 bytes with the header's length, a JSON header of name -> {dtype, shape, data_offsets},
// then the tensors' bytes, little-endian and row-major.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline {

struct StoredTensor {
  DType dtype = DType::kUndefined;  // kUndefined: a type that this library does not know
  std::vector<std::int64_t> shape;
  std::string_view bytes;  // into the file's
};

using StoredTensors = std::map<std::string, StoredTensor, std::less<>>;

// What `file` holds; it must outlive the answer. kCorrupt for a malformed or truncated file, for tensors whose bytes are not as
// long as their shape says or lie outside, and for bytes that belong to no tensor.
Result<StoredTensors> parse_safetensors(std::string_view file);

}  // namespace tideline
