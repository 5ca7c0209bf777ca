// YAML or JSON that other tools write and that may be far longer than a configuration file: the names of 100,000 classes.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline {

// A config.json names each class twice: enough for 100,000 classes with names of 140 bytes.
inline constexpr std::uint64_t kLargeYamlBytesMax = 32u << 20;

// As parse_yaml(), with this limit on bytes. The limit on values is the same.
Result<YamlNode> parse_large_yaml(std::string_view text, std::string_view name);

}  // namespace tideline
