// The columns or keys of a file of readings, as the parser of reading_parser.h sees them. Pure.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::series {

// Those of `wanted` that are a column of a CSV header, or a JSON key at any depth, also without a value. Letter case is ignored,
// as it is for columns. Cells, comments and JSON values are no names. Fails for a text that cannot be decoded or split into rows.
Result<std::set<std::string>> find_names(std::string_view bytes, const std::vector<std::string>& wanted);

}  // namespace tideline::series
