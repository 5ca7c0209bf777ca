// The `data` of a tensor in JSON. Pure; thread-safe.
#pragma once

#include <string>

#include "core/tensor/tensor.h"
#include "net/kserve/json_reader.h"

namespace tideline::kserve {

// Reads an array that is flat or nested like `spec.shape`; dimensions of size 1 may be left out. Floats may be NaN, Infinity or
// -Infinity, as Python writes them, or null for NaN. Values that do not fit the type are refused. The result has at most four
// times the size of the remaining text. REQUIRES: a type that the protocol has.
Result<Buffer> read_tensor_data(JsonReader& reader, const TensorSpec& spec);

// Appends a flat array. Floats have the fewest digits that restore them. Returns the number of values that JSON cannot hold:
// floats that are not finite become null, and strings that are not UTF-8 get replacement characters. REQUIRES: the same, and
// valid data.
std::size_t append_tensor_data(const TensorView& tensor, std::string& out);

}  // namespace tideline::kserve
