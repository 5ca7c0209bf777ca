// The text of one cell or value as a number, as people and spreadsheets write it. Not thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/series/reading.h"

namespace tideline::series {

struct CellValue {
  double number = 0;  // NaN with a fault
  ReadingFault fault = ReadingFault::kNone;
};

// "1,5" and "1,234.5" show their decimal mark. "1,234" does not, and follows the other numbers of its file.
class NumberReader {
 public:
  // `stated`: the mark by configuration, or 0. `usual`: the mark when no number shows one; 0: that is an error.
  NumberReader(char stated, char usual) : stated_(stated), usual_(usual) {}

  // Notes the mark that the cell shows, if any.
  void survey(std::string_view cell);
  // Also surveys. "on" and "true" are 1, "off" and "false" 0. An error for a number that is ambiguous.
  Result<CellValue> read(std::string_view cell);

 private:
  char stated_;
  char usual_;
  bool has_point_ = false;
  bool has_comma_ = false;
};

// Whether it is a number with either mark.
bool is_number_cell(std::string_view cell);
// A number, or a word that stands for one or for its absence.
bool is_value_cell(std::string_view cell);

// With "NAME:LINE: " or "NAME: " before its message. `line`: 0 for none.
Error at_line(const Error& error, std::string_view name, std::size_t line);

// Keeps the more severe of two faults, with "line 7: " before `why` where the reading has a line.
void add_fault(Reading& reading, ReadingFault fault, std::string_view why);
// Appends the value of `field`, and describes its fault. `text`: as it was written.
void add_value(Reading& reading, const CellValue& value, std::string_view field, std::string_view text);

}  // namespace tideline::series
