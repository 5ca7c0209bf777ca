// Changes one key of a YAML or JSON file that a person has written, and keeps its comments and layout. Pure.
//
//   TIDELINE_TRY(text, edit_yaml(text, "model.yaml", {"values", "0", "above"}, "0.25"));
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

// `path`: keys and list positions; the last is a key, which is added if it is missing. `value`: YAML on one line; none removes
// the key. Comments inside the old value move above it. `name` is for errors.
// The result is parsed and compared: kUnsupported if anything else would change, as with a value that an alias shares.
Result<std::string> edit_yaml(const std::string& text, std::string_view name, const std::vector<std::string>& path,
                              const std::optional<std::string>& value);

}  // namespace tideline
