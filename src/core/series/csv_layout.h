// The layout of a CSV text: its delimiter, its header among title rows, and the columns that a ReadingFormat asks for.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/reading.h"
#include "core/series/time_columns.h"

namespace tideline::series {

// Rows that find_layout() needs at most.
inline constexpr std::size_t kLayoutRows = 100;

struct CsvLayout {
  char delimiter = ',';
  std::size_t first_row = 0;         // of the data, among the rows given
  std::vector<std::string> columns;  // the header's cells, or "1", "2", ...
  bool has_header = false;
  // Positions in `columns`:
  std::vector<std::size_t> fields;
  std::vector<std::size_t> labels;
  std::optional<std::size_t> sensor;
  TimePlaces times;
  std::string title_zone;  // the first that a row in front of the data mentions

  bool is_time(std::size_t column) const;
  bool is_unused(std::size_t column) const;
};

// A number with at least ten digits before its decimal mark.
bool is_unix_time_cell(std::string_view cell);
// Whether the row looks like data, so that the rows up to it show the layout.
bool is_data_row(std::string_view row);
// `rows`: the first ones that are not blank. kInvalidArgument says what to change.
Result<CsvLayout> find_layout(std::span<const std::string_view> rows, const ReadingFormat& format);
// The layout of the row that is most like a header among those that have one of `names`; nothing if no row has any.
std::optional<CsvLayout> find_header_with_any(std::span<const std::string_view> rows, const std::vector<std::string>& names);
// Names are compared in any letter case.
bool is_same_name(std::string_view one, std::string_view other);
// Whether a row among the data is another header, as where files were joined. The layout then follows it, by the columns' names.
// kInvalidArgument if it lacks one that is read.
Result<bool> follow_header(const std::vector<std::string>& cells, CsvLayout& layout);

}  // namespace tideline::series
