// NumPy's .npy files: one tensor each, as `numpy.save` writes them. docs/formats/model.md says what is accepted.
//
// Pure functions; thread-safe. Versions 1 to 3, numbers and booleans in either order of bytes and of dimensions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline {

// The spec's name is `tensor_name`. kCorrupt for malformed or truncated files and for bytes after the numbers; kUnsupported,
// with what helps, for objects, text and records.
Result<Tensor> parse_npy(std::string_view bytes, std::string_view tensor_name);

// How long the file is that begins so; nothing when the bytes end before they say it. Errors as of parse_npy().
Result<std::optional<Bytes>> npy_bytes(std::string_view bytes);

// What a file holds that begins so; nothing when the bytes end before they say it. The spec has no name. Errors as of
// parse_npy().
Result<std::optional<TensorSpec>> npy_spec(std::string_view bytes);

// Version 1, readable by every NumPy. kUnsupported for element types that NumPy does not have.
Result<std::string> write_npy(const TensorView& tensor);

}  // namespace tideline
