#include "core/base/csv_cells.h"

#include <algorithm>

#include "core/base/characters.h"

namespace tideline {

bool split_cells(std::string_view row, char delimiter, std::vector<std::string>& cells, std::size_t cells_max) {
  const auto is_delimiter = [&](char each) {
    return delimiter != '\0' && (each == delimiter || (delimiter == ' ' && each == '\t'));
  };
  if (delimiter == ' ') row = trim_blanks(row);
  bool is_well_formed = true;
  // The strings of the previous row keep their memory.
  std::size_t count = 0;
  for (std::size_t at = 0; at <= row.size() && count < cells_max; ++at) {
    while (at < row.size() && (row[at] == ' ' || (row[at] == '\t' && delimiter != '\t'))) ++at;
    if (count == cells.size()) cells.emplace_back();
    std::string& cell = cells[count++];
    cell.clear();
    const bool is_quoted = at < row.size() && row[at] == '"';
    if (is_quoted) {
      for (++at; at < row.size() && (row[at] != '"' || row.substr(at, 2) == "\"\""); ++at) {
        if (row[at] == '"') ++at;
        cell += row[at];
      }
      is_well_formed = is_well_formed && at < row.size();
      at = std::min(at + 1, row.size());
      cell = std::string(trim_blanks(cell));
    }
    const std::size_t begin = at;
    while (at < row.size() && !is_delimiter(row[at])) ++at;
    const std::string_view rest = trim_blanks(row.substr(begin, at - begin));
    is_well_formed = is_well_formed && (!is_quoted || rest.empty());
    cell += rest;
  }
  cells.resize(count);
  return is_well_formed;
}

}  // namespace tideline
