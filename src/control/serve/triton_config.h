// What a Triton config.pbtxt says about which model answers (docs/internals/formats/model-folder.md). Pure; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::serve {

// Configurations with hundreds of tensors have some tens of kB, and the file is parsed at every scan.
inline constexpr std::uint64_t kTritonConfigBytesMax = 1u << 20;
// The parser recurses. Triton's deepest setting is on level 7.
inline constexpr int kTritonConfigDepthMax = 16;

struct TritonConfig {
  std::string name;             // empty: not stated
  std::string model_file;       // in each version's folder
  bool states_backend = false;  // otherwise Triton chooses one by the files
  // The highest `latest` versions are served, of those in `specific` if that is set.
  std::uint64_t latest = 1;
  std::optional<std::set<std::int64_t>> specific;
};

// kInvalidArgument for a text that does not parse, has an unknown field or exceeds a limit. kUnsupported if Triton would answer
// with anything but the outputs of the ONNX file.
Result<TritonConfig> parse_triton_config(std::string_view text);

}  // namespace tideline::serve
