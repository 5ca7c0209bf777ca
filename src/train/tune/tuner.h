// The trainer of model compression: Adam on a Net in this process, in one thread. The same request gives the same bytes.
// The teacher runs in ONNX Runtime, so it may have any operator. docs/internals/model-compression.md.
#pragma once

#include <memory>

#include "models/compress/trainer.h"

namespace tideline::train {

std::unique_ptr<compression::Trainer> make_trainer();

}  // namespace tideline::train
