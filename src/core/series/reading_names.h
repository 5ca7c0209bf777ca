// The columns or keys of a file of readings, as the parser of reading_parser.h sees them. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tideline::series {

// Whether it has the name `wanted`, and no others than `allowed`. Names are the columns of a CSV header, or JSON keys at any
// depth, also without a value, and in any letter case. Cells, comments and JSON values are no names.
bool has_only_names(std::string_view bytes, const std::string& encoding, const std::string& wanted,
                    const std::vector<std::string>& allowed);

}  // namespace tideline::series
