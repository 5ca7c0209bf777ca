// The keys that say how readings are read, wherever a file names a source of them (docs/formats/fleet.md#readings).
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "core/series/reading.h"
#include "core/series/reading_rules.h"

namespace tideline::series {

// All keys of `format` and `rules` but `fields`. All are optional.
Status read_reading_keys(YamlMap& map, ReadingFormat& format, ReadingRules& rules);
// Those that are set, with values that read_reading_keys() takes.
std::vector<std::pair<std::string, std::string>> reading_keys_of(const ReadingFormat& format, const ReadingRules& rules);

// [x, y, z], or one name.
Result<std::vector<std::string>> read_field_names(const YamlNode& node);

}  // namespace tideline::series
