// Lookup layers (models/engine/lookup) as a custom operator of ONNX Runtime on the CPU. Include only from
// engine/onnxruntime/*.cpp.
#pragma once

#include "models/engine/onnxruntime/ort.h"

namespace tideline::ort {

// The operator that rewrite_lookup_layers() names. May throw Ort::Exception.
void add_lookup_operator(Ort::SessionOptions& options);

}  // namespace tideline::ort
