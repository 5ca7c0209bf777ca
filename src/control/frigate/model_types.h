// Frigate's model types as output sections of model.yaml, so that the usual blocks decode the boxes on whichever node the plan
// chooses. docs/internals/frigate.md has the table. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>

#include "control/frigate/protocol.h"
#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline::frigate {

struct TypedConfig {
  ModelType type = ModelType::kSsd;
  std::string text;  // a model.yaml
};

// `outputs`: of one run at `size`, in the order of the file. Without `type`, the first one that fits them. kUnsupported says what
// the type needs.
Result<TypedConfig> config_for(std::optional<ModelType> type, std::span<const TensorSpec> outputs, FrameSize size);

}  // namespace tideline::frigate
