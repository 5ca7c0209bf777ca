#include "core/series/time_parts.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

constexpr std::array<std::string_view, 8> kHourNames{"hour", "hr", "hh", "stunde", "heure", "hora", "ora", "uur"};
constexpr std::array<std::string_view, 5> kTimeOfDayNames{"time", "hhmm", "hhmmss", "zeit", "uhrzeit"};
constexpr std::array<std::string_view, 4> kMinuteNames{"minute", "minutes", "min", "mm"};
constexpr std::array<std::string_view, 4> kSecondNames{"second", "seconds", "sec", "ss"};
constexpr std::array<std::string_view, 7> kMidnights{"T00:00:00.000", " 00:00:00", "T00:00:00",   " 00:00:00.000",
                                                     " 00:00",        " 0:00",     " 12:00:00 AM"};

// "06:00-07:00", "0600-0700" and "06 - 07" as their start; anything else is unchanged.
std::string start_of_interval(std::string cell) {
  constexpr std::string_view kEnDash = "\u2013";
  if (const std::size_t at = cell.find(kEnDash); at != std::string::npos) cell.replace(at, kEnDash.size(), " - ");
  const std::size_t dash = cell.find('-');
  if (dash == std::string::npos) return cell;
  const std::string_view start = trim_blanks(std::string_view(cell).substr(0, dash)),
                         end = trim_blanks(std::string_view(cell).substr(dash + 1));
  const bool are_times = start.find(':') <= 2 && std::ranges::count(start, ':') == std::ranges::count(end, ':');
  // "07-14" may be a month and a day.
  const bool are_numbers =
      is_whole_number(start) && is_whole_number(end) && (cell[dash - 1] == ' ' || (start.size() == 4 && end.size() == 4));
  return are_times || are_numbers ? std::string(start) : cell;
}

// A Unix time in milliseconds at midnight UTC, as a data frame writes a day in JSON.
std::optional<std::string> day_of_unix_ms(std::string_view cell) {
  if (cell.size() != 13 || !cell.ends_with("00000") || !is_whole_number(cell)) return std::nullopt;
  const std::chrono::sys_time<std::chrono::milliseconds> time{std::chrono::milliseconds(std::stoll(std::string(cell)))};
  const auto midnight = std::chrono::floor<std::chrono::days>(time);
  if (midnight != time) return std::nullopt;
  const std::chrono::year_month_day day(midnight);
  return fmt::format("{}-{:02}-{:02}", int{day.year()}, unsigned{day.month()}, unsigned{day.day()});
}

}  // namespace

bool is_whole_number(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

TimePart time_part_of_name(std::string_view name) {
  const std::string lower = lower_case(name), word = lower.substr(0, lower.find_first_of(" _(["));
  if (std::ranges::count(kHourNames, word) > 0) return TimePart::kHour;
  if (std::ranges::count(kTimeOfDayNames, word) > 0 && unit_ms_of_name(name) == 0) return TimePart::kTimeOfDay;
  if (std::ranges::count(kMinuteNames, lower) > 0) return TimePart::kMinute;
  return std::ranges::count(kSecondNames, lower) > 0 ? TimePart::kSecond : TimePart::kNone;
}

std::optional<std::string> with_colons(std::string_view cell, std::size_t digits) {
  std::string time(cell);
  if (digits > 0 && is_whole_number(time)) {
    if (time.size() > digits) return std::nullopt;
    time.insert(0, digits - time.size(), '0');
  }
  std::string form = lower_case(time);
  std::ranges::replace_if(
      form, [](char each) { return each >= '0' && each <= '9'; }, '0');
  if (form.ends_with("am") || form.ends_with("pm")) form = std::string(trim_blanks(form.substr(0, form.size() - 2)));
  if (form.ends_with(" utc")) form.resize(form.size() - 4);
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
  if (auto day = day_of_unix_ms(cell)) return std::move(*day);
  const auto* found = std::ranges::find_if(kMidnights, [&](std::string_view time) { return cell.ends_with(time); });
  return std::string(cell.substr(0, cell.size() - (found == kMidnights.end() ? 0 : found->size())));
}

std::vector<TimePiece> parse_time_pattern(std::string_view pattern) {
  std::vector<TimePiece> pieces;
  for (;;) {
    const std::size_t open = pattern.find('{'), close = pattern.find('}', open);
    if (close == std::string_view::npos) break;
    std::string name(pattern.substr(open + 1, close - open - 1));
    const bool has_digits = name.size() > 2 && name[name.size() - 2] == ':' && is_whole_number(name.substr(name.size() - 1));
    const auto digits = static_cast<std::size_t>(has_digits ? name.back() - '0' : 0);
    if (has_digits) name.resize(name.size() - 2);
    pieces.push_back({.text = std::string(pattern.substr(0, open)), .name = std::move(name), .digits = digits});
    pattern.remove_prefix(close + 1);
  }
  if (!pieces.empty() && !pattern.empty()) pieces.push_back({.text = std::string(pattern)});
  return pieces;
}

std::string join_time(const std::vector<TimePiece>& pieces, const std::function<std::string(const TimePiece&)>& cell_of) {
  std::string text;
  for (const TimePiece& piece : pieces) {
    text += piece.text;
    if (!piece.name) continue;
    std::string cell = piece.has_zone ? cell_of(piece) : start_of_interval(cell_of(piece));
    // Only a day that another column completes.
    if (&piece == pieces.data() && pieces.size() > 1 && pieces[1].name) {
      const std::string next = cell_of(pieces[1]);
      if (pieces[1].text != "." && is_whole_number(next.substr(0, 1))) cell = without_midnight(cell);
    }
    if (is_whole_number(cell) && cell.size() < piece.digits) text.append(piece.digits - cell.size(), '0');
    text += cell;
  }
  if (text.size() > kTimeBytesMax) return text;
  // The order of a day of six digits stays open.
  if (const std::string day = text.substr(0, text.find(' ')); day.size() == 6 && is_whole_number(day))
    text.insert(4, "/").insert(2, "/");
  if (text.find(':') != std::string::npos || is_time_cell(text)) return text;
  for (std::size_t space = text.find(' '); space != std::string::npos; space = text.find(' ', space + 1))
    if (const auto time = with_colons(std::string_view(text).substr(space + 1), 0)) return text.substr(0, space + 1) + *time;
  return text;
}

std::string names_of(const std::vector<TimePiece>& pieces) {
  std::string names;
  for (const TimePiece& piece : pieces)
    if (piece.name) names += (names.empty() ? "" : " + ") + *piece.name;
  return names;
}

std::optional<int> zone_of_names(const std::vector<TimePiece>& pieces) {
  for (const TimePiece& piece : pieces)
    if (const std::optional<int> zone = zone_of_name(piece.name.value_or(""))) return zone;
  return std::nullopt;
}

}  // namespace tideline::series
