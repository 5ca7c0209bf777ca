// Edits the sizes that an ONNX file declares for its outputs and intermediate tensors.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "models/model/model.h"

namespace tideline {

// Opens the selected dimensions, and undoes what a probe has folded. The inputs stay as they are, and ops and tensors keep their
// numbers. The model must be probed again.
Status open_declared_sizes(Model& model, const std::function<bool(const std::string& tensor, std::size_t axis)>& selects);

}  // namespace tideline
