// Files of labels with a class on each line, with or without its number. Pure; thread-safe.
#pragma once

#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/output/label_table.h"

namespace tideline {

// Without numbers a line's position is its class, and an empty line is a class without a name. kInvalidArgument names a line
// that may or may not be meant as a class, such as a comment.
Result<std::vector<NamedClass>> classes_of_lines(std::string_view text, std::string_view name);

}  // namespace tideline
