// Shapes by running: the model runs once, piece by piece (piecewise_run.h), so that dynamic shapes and unknown ops are no
// obstacle. A large model whose shapes can all be inferred does not run.
#pragma once

#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline {

// kUnsupported, with its name and type, for an input that is no tensor of numbers or truth values.
Status check_input_types(const Model& model);

// Inputs of the model's (fixed) shapes filled from a seed: small positive numbers for floats, small whole ones for integers.
// kInvalidArgument names the inputs that still have unknown dimensions and the --shape option. Inputs called as one of `except`
// are left out.
Result<std::vector<Tensor>> seeded_inputs(const Model& model, std::uint64_t seed, const std::vector<std::string>& except = {});

// Runs `model` on seeded inputs (or on `inputs`, in the order of graph().inputs) and sets its shapes.
Status probe_shapes(Engine& engine, Model& model, const RunOptions& options = {});
Status probe_shapes(Engine& engine, Model& model, const std::vector<Tensor>& inputs, const RunOptions& options = {});

// Model::open_shapes() of a model that was probed; its tensors keep their types and measured shapes, and are declared as far as
// the file settles them.
Result<std::shared_ptr<Model::Closed>> open_shapes(Engine& engine, Model& model);

}  // namespace tideline
