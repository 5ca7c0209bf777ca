// Where the data of large tensors lies in an ONNX file or a segment package. The same tensor has the same bytes in both.
#pragma once

#include <vector>

#include "core/base/byte_range.h"
#include "core/platform/byte_source.h"

namespace tideline {

// Of the tensors with `bytes_min` or more, also in subgraphs and functions, in the order of the file. Reads no tensor's data.
// Safe on any bytes: it returns what it has found when they stop being ONNX or cannot be read.
std::vector<ByteRange> weight_ranges(const ByteSource& file, std::uint64_t bytes_min);

}  // namespace tideline
