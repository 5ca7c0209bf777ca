// Times whose parts are in separate columns or keys. Pure functions.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/series/reading.h"

namespace tideline::series {

// The end of a message about readings that share a day.
inline constexpr std::string_view kJoinTimeAdvice = R"(add the time of day by its name, as in `time: "{Date} {Time}"`)";

// Fixed text, and the column or key that follows it.
struct TimePiece {
  std::string text = {};
  std::optional<std::string> name = {};
  std::size_t digits = 0;  // a whole number gets leading zeros up to this length
  std::size_t column = 0;  // of `name` in a CSV file
  bool has_zone = false;   // "06:00-07:00" is no interval
};
// Of a pattern such as "{Date} {Time:6} UTC"; empty for text without a name in braces.
std::vector<TimePiece> parse_time_pattern(std::string_view pattern);

// Where a row has a time.
struct TimePlace {
  TimePlace(std::vector<TimePiece> all, const ReadingFormat& format);
  // The pieces with their cells. `number` is left to the caller, for a text that is_number() accepts.
  WrittenTime read(const std::function<std::string(const TimePiece&)>& cell_of) const;
  bool is_number(std::string_view text) const;

  std::vector<TimePiece> pieces;
  WrittenTime common;  // to all rows
  bool is_verbatim;    // `time_format` reads it
  bool is_joined;      // from parts that may need another spelling
};

// "18", "6 PM", "1800", "180000", "18.00" or "18.00.00" in the usual spelling of a time of day.
std::optional<std::string> with_colons(std::string_view cell);
// "2024-01-31 00:00:00" and "1706659200000" as "2024-01-31", "240131" as "24/01/31"; anything else is unchanged.
std::string plain_day(std::string_view cell);

}  // namespace tideline::series
