// Exporters often open an input's sizes, and still declare those of their own sample for outputs and intermediate tensors.
// onnxruntime only warns of that, but a segment would refuse every other size.
#pragma once

#include <vector>

#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline {

// Opens the declared sizes that a run with other input sizes refutes, and probes the model again. Returns whether there were any;
// chains of the model then need open_chain(). The model runs only if it declares a size that does not follow from its inputs.
// REQUIRES: it was probed with `sample`, which has a value for each input, in their order.
Result<bool> open_false_sizes(Engine& engine, Model& model, const std::vector<Tensor>& sample, const CancelToken& cancel);

}  // namespace tideline
