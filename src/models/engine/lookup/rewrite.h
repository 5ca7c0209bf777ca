// Replaces each Gemm or MatMul whose weights `compress --method q-cnn` has marked for lookup tables with one node of the engine's
// own operator. The result stays the same up to rounding, so whatever is not recognised runs on standard operators. Without
// state.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tideline::lookup {

// The mark: a part of the codebook's name.
inline constexpr std::string_view kCodebookMark = ".lookup_codebook";
// Its inputs are the layer's input, the packed codes and the codebooks. Its attributes are the fields of LayerSpec.
inline constexpr const char* kOperatorDomain = "tideline.lookup";
inline constexpr const char* kOperatorType = "LookupLayer";

// Nothing when the bytes are no model or have no such layer. Models without the mark are not parsed.
std::optional<std::string> rewrite_lookup_layers(std::string_view onnx);

// A quick test that needs none of the large tensors.
bool may_have_lookup_layers(std::string_view onnx);

}  // namespace tideline::lookup
