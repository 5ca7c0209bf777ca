// Times whose parts are in separate columns or keys. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tideline::series {

enum class TimePart : std::uint8_t { kNone, kTimeOfDay, kHour, kMinute, kSecond };

// One or more digits, and nothing else.
bool is_whole_number(std::string_view text);
// By the name's first word, as in "hour_of_day" or "Hour (PST)".
TimePart time_part_of_name(std::string_view name);
// A time of day that is written as "18", "6 PM", "1800", "180000", "18.00" or "18.00.00", in its usual spelling. Unless `digits`
// is 0, a whole number has that many once its leading zeros are added.
std::optional<std::string> with_colons(std::string_view cell, std::size_t digits);
// "2024-01-31 00:00:00" and "1706659200000" as "2024-01-31"; anything else is unchanged.
std::string without_midnight(std::string_view cell);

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
// The pieces with their cells, in a spelling for parse_time_cell().
std::string join_time(const std::vector<TimePiece>& pieces, const std::function<std::string(const TimePiece&)>& cell_of);
// Their names, such as "Date + Time".
std::string names_of(const std::vector<TimePiece>& pieces);
// The zone that one of their names states.
std::optional<int> zone_of_names(const std::vector<TimePiece>& pieces);

// The end of a message about readings that share a day.
inline constexpr std::string_view kJoinTimeAdvice = R"(add the time of day by its name, as in `time: "{Date} {Time}"`)";

}  // namespace tideline::series
