// The GPUs that the system's drivers offer. Asked before an engine is started, so that a missing driver is named as such and a
// software driver is not taken for a GPU. Errors are those of unusable_device(). Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"

namespace tideline {

struct VulkanAdapter {
  std::string name;
  bool is_software = false;  // lavapipe, SwiftShader
};
// The one that WebGPU selects: a discrete GPU before an integrated one, and software last.
Result<VulkanAdapter> best_vulkan_adapter();

// Names by CUDA's index; never empty.
Result<std::vector<std::string>> cuda_gpus();

}  // namespace tideline
