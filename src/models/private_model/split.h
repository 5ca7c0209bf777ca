// Divides a model for private inference: blocks before the cut and the output steps run on the device in the clear, and the
// layers between them become a circuit whose weights only the server has.
#pragma once

#include <cstdint>
#include <optional>

#include "models/load/load.h"
#include "models/private_model/private_files.h"

namespace tideline {

struct PrivateModel {
  PublicModel device;
  std::optional<ServerModel> server;  // absent for a public file
};

// `cut` is the first private block; nothing: the first behind the casts, pads and transposes of the input. Each call draws a new
// id. kUnsupported names an operator that the protocol lacks and the first cut that avoids it, or a weight that is used on both
// sides of the cut.
Result<PrivateModel> split_for_private(const LoadedModel& loaded, std::optional<std::uint32_t> cut);

// kUnsupported for a setting of model.yaml that private inference cannot honour.
Status check_private_settings(const LoadedModel& loaded);
// Its error for `noise`.
Error private_noise_refusal();

}  // namespace tideline
