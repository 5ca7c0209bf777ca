// The cells of one row of CSV. Pure.
#pragma once

#include <cstddef>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

namespace tideline {

// RFC 4180, with spaces around cells removed. The delimiter ' ' stands for any run of spaces and tabs, and 0 for a single column.
// The row is read up to `cells_max` cells. False: a quoted cell is not closed, or text follows its closing quote.
bool split_cells(std::string_view row, char delimiter, std::vector<std::string>& cells,
                 std::size_t cells_max = std::numeric_limits<std::size_t>::max());

}  // namespace tideline
