// CsvReadings: the rows of a CSV text with a known layout, as readings. Not thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/series/cells.h"
#include "core/series/csv_layout.h"

namespace tideline::series {

class CsvReadings {
 public:
  CsvReadings(CsvLayout layout, const ReadingFormat& format);

  const CsvLayout& layout() const { return layout_; }
  // Notes how the row spells numbers, for rows that are ambiguous.
  void survey(std::string_view row);
  // Returns to the first row, after a survey or a pass through the text.
  void rewind() { layout_ = first_layout_; }
  // False: the row is no reading, but empty, a comment or another header. An error for a number that is ambiguous, or a header
  // without the columns.
  Result<bool> read(std::string_view row, std::size_t line, Reading& reading);

 private:
  std::string_view cell(std::size_t column) const;
  // Without the unit of its column. An error for another unit.
  Result<std::string_view> number_of(std::size_t field);
  Result<WrittenTime> time_at(const TimePlace& place, NumberReader& numbers) const;
  Status read_time(Reading& reading);
  void read_unused(Reading& reading);

  CsvLayout first_layout_;
  CsvLayout layout_;  // of the latest header
  NumberReader numbers_;
  bool may_have_day_numbers_;  // until the first time that is a number
  bool is_time_stated_;        // by a pattern
  bool has_other_columns_ = false;
  std::vector<std::optional<std::string>> units_;  // by field, as its first number has it
  std::vector<std::string> cells_;                 // of the current row
};

}  // namespace tideline::series
