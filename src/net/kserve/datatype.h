// The protocol's names of element types.
#pragma once

#include <string_view>

#include "core/tensor/tensor.h"

namespace tideline::kserve {

// "FP32"; "BYTES" for DType::kString. Empty for types that the protocol lacks.
std::string_view datatype_name(DType dtype);
// The inverse; kUndefined for any other name.
DType parse_datatype(std::string_view name);

}  // namespace tideline::kserve
