// The `data` of a tensor in JSON. Pure; thread-safe.
#pragma once

#include <string>

#include "core/tensor/tensor.h"
#include "net/kserve/json_reader.h"

namespace tideline::kserve {

// Reads an array that is flat or nested like `spec.shape`; dimensions of size 1 may be left out. Floats may be NaN, Infinity or
// -Infinity, as Python writes them. Values that do not fit the type are refused. Allocates at most four times the remaining text.
// REQUIRES: a numeric or boolean type that the protocol has.
Result<Buffer> read_tensor_data(JsonReader& reader, const TensorSpec& spec);

// Appends a flat array. Floats have the fewest digits that restore them; those that are not finite become null. REQUIRES: the
// same.
void append_tensor_data(const TensorView& tensor, std::string& out);

}  // namespace tideline::kserve
