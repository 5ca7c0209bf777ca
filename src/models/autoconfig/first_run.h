// The first run of a model of which little is known: the numbers that it answers with are what its output is recognised by.
// Thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/engine/engine.h"
#include "models/input/input_section.h"
#include "models/model/model.h"
#include "models/model/state_section.h"

namespace tideline {

// What the model sees of the photo, or of made-up colours where `photo` is empty; of a batch in every place. REQUIRES: the
// section has sizes.
Result<Tensor> prepared_picture(const InputSection& section, const std::string& photo);

// The tensors of these constants. REQUIRES: each names an input of the model.
Result<std::vector<Tensor>> constant_inputs(const Model& model, const std::vector<ConstantSection>& constants);

// The outputs, in the order of the file, but those that are no numbers. `given`: the values of inputs by name; the others get
// made-up numbers. The model's shapes must be known.
Result<std::vector<Tensor>> run_once(Engine& engine, const Model& model, const std::vector<Tensor>& given,
                                     const CancelToken& cancel);

}  // namespace tideline
