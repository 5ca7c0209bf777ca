// The class names and normalisation that RF-DETR's exporter stores in the ONNX file. Pure; safe on any input.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/result.h"
#include "models/stated/hub_files.h"

namespace tideline {

inline constexpr std::string_view kRfdetrKey = "rfdetr_inference";

// The same facts as a hub's files would give. `logits`: their number for each box, or 0 if the file leaves it open. A class
// without a name gets its number. kInvalidArgument for malformed text.
Result<HubFiles> parse_rfdetr_metadata(std::string_view text, std::int64_t logits);

}  // namespace tideline
