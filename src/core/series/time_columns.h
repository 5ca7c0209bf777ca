// Which columns of a CSV text, or keys of a JSON object, hold the time. Pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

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

// Sets `layout.time` unless it is set, and joins the columns that complete it. `data`: the first rows.
// kInvalidArgument if two columns fit equally.
Status find_time(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout);

struct KeyText {
  std::string name;
  std::string text;
  bool is_string = false;
};
// Likewise for the sorted keys of one object, which has no other rows to compare with. Empty: it has no time.
std::vector<TimePiece> find_time_keys(const std::vector<KeyText>& keys, const ReadingFormat& format);

}  // namespace tideline::series
