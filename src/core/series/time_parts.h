// Times whose parts are in separate columns or keys. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tideline::series {

enum class TimePart : std::uint8_t { kNone, kTimeOfDay, kHour, kMinute, kSecond };

// By the name's first word, as in "hour_of_day" or "Hour (PST)".
TimePart time_part_of_name(std::string_view name);
// A time of day that is written as "18", "6 PM", "1800", "180000", "18.00" or "18.00.00", in its usual spelling. Unless `digits`
// is 0, a whole number has that many once its leading zeros are added.
std::optional<std::string> with_colons(std::string_view cell, std::size_t digits);
// "2024-01-31 00:00:00" as "2024-01-31"; anything else is unchanged.
std::string without_midnight(std::string_view cell);

}  // namespace tideline::series
