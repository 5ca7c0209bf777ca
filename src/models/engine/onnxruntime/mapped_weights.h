// Lets ONNX Runtime map the weights that lie inside a file, by presenting them as external data.
#pragma once

#include <cstdint>
#include <string>

#include "core/platform/byte_source.h"

namespace tideline {

// The ONNX model that begins at `offset` of `file`, with references to `file_name` in place of its aligned weights. kCorrupt if
// it has external data of its own, which would let a caller read the files beside it. Empty if most of it cannot be mapped, as
// in segments of earlier releases, which are not aligned.
Result<std::string> refer_to_weights(const ByteSource& file, std::uint64_t offset, const std::string& file_name);

}  // namespace tideline
