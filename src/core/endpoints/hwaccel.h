// The `hwaccel` setting of a camera: FFmpeg's name of a kind of decoding hardware, optionally with a device.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline::camera {

// "vaapi", "vaapi:/dev/dri/renderD129", "cuda:1". kInvalidArgument. Whether the machine has it is not checked.
Result<std::string> parse_hwaccel(std::string_view text);
// The same of an optional key; empty if it is absent.
Result<std::string> read_hwaccel(const YamlNode& node);

}  // namespace tideline::camera
