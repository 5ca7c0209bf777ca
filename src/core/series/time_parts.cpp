#include "core/series/time_parts.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

constexpr std::array<std::string_view, 8> kHourNames{"hour", "hr", "hh", "stunde", "heure", "hora", "ora", "uur"};
constexpr std::array<std::string_view, 5> kTimeOfDayNames{"time", "hhmm", "hhmmss", "zeit", "uhrzeit"};
constexpr std::array<std::string_view, 4> kMinuteNames{"minute", "minutes", "min", "mm"};
constexpr std::array<std::string_view, 4> kSecondNames{"second", "seconds", "sec", "ss"};
constexpr std::array<std::string_view, 6> kMidnights{" 00:00:00", "T00:00:00", " 00:00:00.000",
                                                     " 00:00",    " 0:00",     " 12:00:00 AM"};

}  // namespace

TimePart time_part_of_name(std::string_view name) {
  const std::string lower = lower_case(name), word = lower.substr(0, lower.find_first_of(" _(["));
  if (std::ranges::count(kHourNames, word) > 0) return TimePart::kHour;
  if (std::ranges::count(kTimeOfDayNames, word) > 0 && unit_ms_of_name(name) == 0) return TimePart::kTimeOfDay;
  if (std::ranges::count(kMinuteNames, lower) > 0) return TimePart::kMinute;
  return std::ranges::count(kSecondNames, lower) > 0 ? TimePart::kSecond : TimePart::kNone;
}

std::optional<std::string> with_colons(std::string_view cell, std::size_t digits) {
  std::string time(cell);
  if (digits > 0 && !time.empty() && time.find_first_not_of("0123456789") == std::string::npos) {
    if (time.size() > digits) return std::nullopt;
    time.insert(0, digits - time.size(), '0');
  }
  std::string form = lower_case(time);
  std::ranges::replace_if(
      form, [](char each) { return each >= '0' && each <= '9'; }, '0');
  if (form.ends_with("am") || form.ends_with("pm")) form = std::string(trim_blanks(form.substr(0, form.size() - 2)));
  if (form == "0" || form == "00")
    time.insert(form.size(), ":00");
  else if (form == "0000")
    time.insert(2, ":");
  else if (form == "000000")
    time.insert(4, ":").insert(2, ":");
  else if (form == "00.00" || form == "0.00.00" || form == "00.00.00")
    std::ranges::replace(time, '.', ':');
  else
    return std::nullopt;
  return is_time_cell(time) ? std::optional(std::move(time)) : std::nullopt;
}

std::string without_midnight(std::string_view cell) {
  const auto* found = std::ranges::find_if(kMidnights, [&](std::string_view time) { return cell.ends_with(time); });
  return std::string(cell.substr(0, cell.size() - (found == kMidnights.end() ? 0 : found->size())));
}

}  // namespace tideline::series
