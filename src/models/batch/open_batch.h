// Opens the batch dimension of a segment's graph, whose shapes are those of one request. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tideline {

// The ONNX model with any size on the first axis of its input and its outputs. Nothing unless the graph shows that rows are
// independent: it has one input, all that follows from it is float32 of a declared shape, and each op is known to leave the batch
// axis alone.
std::optional<std::string> with_open_batch(std::string_view onnx);

}  // namespace tideline
