// ONNX Runtime with an execution provider for WebGPU or CUDA. Use make_engine() of models/engine/devices.h.
#pragma once

#include <memory>

#include "core/base/device.h"
#include "models/engine/engine.h"

namespace tideline::ort {

// REQUIRES: device.kind is kWebGpu or kCuda. Errors of unusable_device().
Result<std::unique_ptr<Engine>> make_provider_engine(const EngineOptions& options, const Device& device);

}  // namespace tideline::ort
