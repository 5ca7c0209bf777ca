// Frigate's model types as rows of the table of export signatures, with Frigate's thresholds and class numbers.
// docs/internals/frigate.md lists them. Pure.
#pragma once

#include <optional>
#include <vector>

#include "control/frigate/protocol.h"
#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/autoconfig/trial_outputs.h"
#include "models/output/output_section.h"

namespace tideline::frigate {

struct TypedOutput {
  ModelType type = ModelType::kSsd;
  OutputSection section;
};

// `outputs` are the tensors of `trial`. Without `type`, the one that fits them. kUnsupported says what the type needs.
Result<TypedOutput> output_for(std::optional<ModelType> type, const std::vector<Tensor>& outputs, const TrialOutputs& trial);

}  // namespace tideline::frigate
