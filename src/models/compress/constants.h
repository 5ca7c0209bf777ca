// The ways in which exporters store a layer's constants, reduced to one; and the way back for constants that layers share.
#pragma once

#include <cstddef>

#include "models/compress/graph_edit.h"
#include "models/engine/engine.h"

namespace tideline::compression {

// Constant nodes become initialisers, and so do the constants of layers, tables and arithmetic that are only rearranged or
// converted from other floats (Transpose, Reshape, Identity, Cast, Slice, ...). Initialisers are no longer listed as inputs.
// Weights that a compression method has coded stay coded. REQUIRES: nodes in topological order.
Status store_constants(onnx::ModelProto& model, Engine& engine);

// Each Conv, Gemm and MatMul gets its own copy of the float32 weights and bias that it shares, as far as one file can hold them.
void copy_shared_constants(onnx::GraphProto& graph);

// Nodes read one of several equal initialisers, so that a file holds shared weights once. Whether anything has changed; call
// finish() then.
bool merge_equal_constants(onnx::GraphProto& graph);

}  // namespace tideline::compression
