// Changes one key of a YAML or JSON file that a person has written, and keeps its comments and layout. Pure.
//
//   TIDELINE_TRY(text, edit_yaml(text, "model.yaml", {"values", "0", "above"}, "0.25"));
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline {

// `path`: keys and list positions; the last is a key, which is added if it is missing. `value`: YAML on one line; none removes
// the key. Comments inside the old value move above it. `name` is for errors.
// The result is parsed and compared: kUnsupported if anything else would change, as with a value that an alias shares.
Result<std::string> edit_yaml(const std::string& text, std::string_view name, const std::vector<std::string>& path,
                              const std::optional<std::string>& value);

// On one line; equal values give equal texts. Texts that are keys of `replaced` become its values.
std::string flow_yaml(const YamlNode& node, const std::map<std::string, std::string>& replaced = {});
std::string quoted_yaml(const std::string& text);

}  // namespace tideline
