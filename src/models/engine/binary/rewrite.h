// Finds the binary layers of a standard ONNX model and replaces each with one node of the engine's own operator.
//
// A binary layer is a Conv without bias, or a MatMul, whose weights are Gather([-1, 1], bits), with the bits unpacked as
// compress/packed.h writes them. A Sign before it, and a Mul and an Add by one constant per filter after it, join the node.
// The model's result stays the same, so whatever is not recognised runs on standard operators. Functions without state.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tideline::binary {

// Its inputs are the layer's input and the stored bits. Its attributes are the fields of LayerSpec.
inline constexpr const char* kOperatorDomain = "tideline.engine";
inline constexpr const char* kOperatorType = "BinaryLayer";

// Nothing when the bytes are no model or have no such layer. Models without packed bits are not parsed.
std::optional<std::string> rewrite_binary_layers(std::string_view onnx);

// A quick test that needs none of the large tensors.
bool may_have_binary_layers(std::string_view onnx);

}  // namespace tideline::binary
