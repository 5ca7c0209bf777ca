// Additions to and removals from the lists of YAML files that people edit too. Comments and layout stay. Pure.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::site {

// In quotes.
std::string yaml_string(std::string_view text);

// `yaml` with `entry` at the end of the top-level list `key`, which is created if it is missing. `entry`: whole lines, the first
// of which begins with "  - ". kInvalidArgument for a list in brackets. Parse the result before you store it.
Result<std::string> append_entry(std::string_view yaml, std::string_view key, std::string_view entry);
// The same without the entry at `index`, and without the comments inside it.
Result<std::string> remove_entry(std::string_view yaml, std::string_view key, std::size_t index);

}  // namespace tideline::site
