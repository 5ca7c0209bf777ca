// OpenVINO as an Engine. Use make_engine() of models/engine/devices.h. Errors are those of unusable_device().
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/base/device.h"
#include "models/engine/engine.h"

namespace tideline::openvino {

// The devices that OpenVINO finds: "CPU", "GPU.0", "GPU.1".
Result<std::vector<std::string>> available_units();

// REQUIRES: device.kind is kOpenVino.
Result<std::unique_ptr<Engine>> make_openvino_engine(const EngineOptions& options, const Device& device, bool uses_bfloat16);

}  // namespace tideline::openvino
