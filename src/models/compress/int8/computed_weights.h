// Weights that the graph computes from constants: those of a pruned model in its sparse form, or normalised ones.
#pragma once

#include <cstddef>

#include "models/compress/graph_edit.h"
#include "models/compress/method.h"

namespace tideline::compression {

// Gives each layer with such float32 weights an initialiser of its own, so that find_layers() finds it. Layers that are already
// quantised or binary stay. Returns how many were changed. REQUIRES: `model` is task.model, or that with a raised opset; the
// task has a sample.
Result<std::size_t> store_computed_weights(const Task& task, onnx::ModelProto& model);

}  // namespace tideline::compression
