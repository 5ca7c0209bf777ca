// Which columns of a CSV text, or keys of a JSON object, may hold the time, and which complete it. Pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "core/series/cells.h"
#include "core/series/csv_layout.h"

namespace tideline::series {

using Cells = std::vector<std::string>;

// Whether most of the column's filled cells are of that kind.
template <typename Kind>
bool is_column_of(const std::vector<Cells>& data, std::size_t column, const Kind& is_kind) {
  std::size_t filled = 0, fitting = 0;
  for (const Cells& cells : data) {
    if (column >= cells.size() || cells[column].empty()) continue;
    ++filled;
    fitting += is_kind(cells[column]) ? 1U : 0U;
  }
  return 2 * fitting > filled;
}

// Finds the candidates for the time, and sets `layout.time` to TimeChoice's choice in `data`, the first rows. If it is set
// already, only joins the columns that complete it.
void find_time(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout);
// One candidate's time in a row.
WrittenTime possible_time_of(const Cells& row, const std::vector<TimePiece>& pieces, NumberReader numbers);

struct KeyText {
  std::string name;
  std::string text;
  bool is_string = false;
};
// The key `name` with those of `keys` that complete it.
std::vector<TimePiece> complete_time_key(const std::string& name, const std::vector<KeyText>& keys, const ReadingFormat& format);

}  // namespace tideline::series
