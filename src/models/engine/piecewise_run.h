// Runs a model once, a few ops at a time and without optimisation, to see its intermediate tensors. Only one piece's weights are
// loaded at a time, and a tensor is freed after its last reader.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline {

struct PiecewiseRun {
  std::vector<TensorSpec> declared;  // by TensorId, as far as known. A tensor without a type never crosses between pieces
  std::vector<TensorId> wanted;      // only what these depend on runs
  // Called with every tensor that is computed.
  std::function<void(const TensorView&)> visit;
  // May be null. A session of Model::onnx_bytes(true), which saves loading a model that is only one piece.
  Session* whole = nullptr;
};
// `inputs` are found by their names. REQUIRES: they include all inputs of the model.
Status run_piecewise(Engine& engine, const Model& model, const std::vector<TensorView>& inputs, const PiecewiseRun& run,
                     const RunOptions& options);

// The values of those among `names` that are inputs or are computed. REQUIRES: the model's shapes are set.
Result<std::vector<Tensor>> tensor_values(Engine& engine, const Model& model, const std::vector<TensorView>& inputs,
                                          std::set<std::string> names, const RunOptions& options);

}  // namespace tideline
