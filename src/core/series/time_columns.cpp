#include "core/series/time_columns.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <tuple>
#include <utility>

#include "core/base/characters.h"
#include "core/series/cells.h"
#include "core/series/compact_dates.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"
#include "core/series/time_choice.h"

namespace tideline::series {
namespace {

// Whether the rows of data have different cells in it.
bool varies(const std::vector<Cells>& data, std::size_t column) {
  const std::string* first = nullptr;
  for (const Cells& cells : data) {
    if (column >= cells.size() || !(is_time_cell(cells[column]) || is_number_cell(cells[column]))) continue;
    if (first != nullptr && *first != cells[column]) return true;
    first = &cells[column];
  }
  return false;
}

// The digits with which the cell begins.
std::optional<double> whole_number(const Cells& row, std::size_t column) {
  std::uint64_t number = 0;
  if (column >= row.size()) return std::nullopt;
  const std::string& cell = row[column];
  if (std::from_chars(cell.data(), cell.data() + cell.size(), number).ec != std::errc()) return std::nullopt;
  return static_cast<double>(number);
}

// Whether neighbouring rows have the same cell in it.
bool repeats(const std::vector<Cells>& data, std::size_t column) {
  return std::ranges::adjacent_find(data, [&](const Cells& one, const Cells& next) {
           return column < std::min(one.size(), next.size()) && one[column] == next[column];
         }) != data.end();
}

// Whether it has Unix times that tell apart the rows of one day.
bool has_unix_times_of(const std::vector<Cells>& data, std::size_t column, std::size_t day) {
  return std::ranges::adjacent_find(data, [&](const Cells& one, const Cells& next) {
           const std::optional<double> number = whole_number(one, column);
           if (!number || number == whole_number(next, column) || day >= std::min(one.size(), next.size()) ||
               one[day] != next[day])
             return false;
           const double ms = *number * format_of_number(*number, ClockKind::kUnix, 0).unit_ms;
           const std::optional<TimeCell> date = parse_time_cell(one[day] + " 12:00", DateOrder::kUnknown);
           return date &&
                  std::ranges::any_of(date->ms, [&](const auto& noon) { return noon && std::abs(*noon - ms) < 2 * kDayMs; });
         }) != data.end();
}

// If the column has times of day without colons beside the column `day`: their digits with leading zeros, or 0 if none are added.
std::optional<std::size_t> digits_of_times(const std::vector<Cells>& data, const CsvLayout& layout, std::size_t column,
                                           std::size_t day) {
  const std::string name = lower_case(layout.columns[column]);
  const TimePart part = time_part_of_name(name);
  // Without `fields`, the hour is one of them.
  const bool is_hour = part == TimePart::kHour && !layout.fields.empty();
  if (!is_hour && !(part == TimePart::kTimeOfDay && (name == "time" || !layout.fields.empty()))) return std::nullopt;
  // In a table of days, such a column may be a duration.
  const bool is_shared = repeats(data, day);
  if (!is_shared && name != "time" && name != "hour" && name != "hr" && name != "hh") return std::nullopt;
  std::size_t longest = 0;
  for (const Cells& row : data)
    if (column < row.size() && row[column].find_first_not_of("0123456789") == std::string::npos)
      longest = std::max(longest, row[column].size());
  const std::size_t digits = is_shared && longest > 2 ? longest + longest % 2 : 0;
  const bool may_be_short = is_hour || digits > 0 || (is_shared && varies(data, day));
  const auto fits = [&](const std::string& cell) { return with_colons(cell, digits) && (may_be_short || cell.size() > 2); };
  const auto is_other_number = [&](const Cells& row) {
    return column < row.size() && is_number_cell(row[column]) && !fits(row[column]);
  };
  if (!is_column_of(data, column, fits) || std::ranges::any_of(data, is_other_number)) return std::nullopt;
  // Seconds since the start also fit for a while, but do not begin again with each day.
  const auto runs_on = [&](const Cells& one, const Cells& next) {
    return day < std::min(one.size(), next.size()) && one[day] != next[day] &&
           (whole_number(one, column) < whole_number(next, column)) ==
               (whole_number(data[0], column) < whole_number(data[1], column));
  };
  const auto is_padded = [&](const std::string& cell) { return cell.size() >= digits; };
  if (!is_hour && !is_column_of(data, column, is_padded) && std::ranges::adjacent_find(data, runs_on) != data.end())
    return std::nullopt;
  return digits;
}

// The columns that may hold the time or a part of it.
struct TimeColumns {
  std::vector<std::size_t> free = {};        // all that have no other use
  std::vector<std::size_t> candidates = {};  // with dates or times of day, or named like `time`
  std::vector<std::size_t> days = {};
  std::vector<std::size_t> times_of_day = {};  // with colons
};

bool has_colon(const std::string& cell) { return cell.find(':') != std::string::npos; }

TimeColumns find_time_columns(const std::vector<Cells>& data, const CsvLayout& layout) {
  TimeColumns found;
  std::vector<std::size_t> compact;
  for (std::size_t column = 0; column < layout.columns.size(); ++column) {
    if (std::ranges::count(layout.fields, column) + std::ranges::count(layout.labels, column) > 0 || layout.sensor == column)
      continue;
    found.free.push_back(column);
    const bool is_named = is_time_name(layout.columns[column]), is_dated = is_column_of(data, column, is_time_cell);
    // Without `fields`, any other column of numbers is one of them.
    const bool is_compact = (is_named || !layout.fields.empty()) && is_column_of(data, column, is_compact_date);
    if (is_dated || is_named) found.candidates.push_back(column);
    if (is_compact && varies(data, column)) compact.push_back(column);
    // Spreadsheets and data frames write a day as its midnight.
    const auto has_time = [&](const Cells& row) { return column < row.size() && has_colon(without_midnight(row[column])); };
    const bool has_midnights = is_dated && repeats(data, column) && std::ranges::none_of(data, has_time);
    const auto is_short_day = [](const std::string& cell) {
      return cell.size() == 6 && is_time_cell(std::string(cell).insert(4, "/").insert(2, "/"));
    };
    const bool is_short = lower_case(layout.columns[column]) == "date" && is_column_of(data, column, is_short_day);
    if ((is_dated || is_compact || is_short) && (has_midnights || !is_column_of(data, column, has_colon)) &&
        !is_column_of(data, column, is_unix_time_cell))
      found.days.push_back(column);
    else if (is_dated && is_column_of(data, column, [](const std::string& cell) { return cell.find(':') <= 2; }))
      found.times_of_day.push_back(column);
  }
  // A serial number may spell dates, so they come last.
  if (found.candidates.empty() && !compact.empty()) found.candidates = {compact[0]};
  return found;
}

// Whether different times have the same text after a dash, which the ends of intervals have not.
bool has_zones(const std::vector<Cells>& data, std::size_t column) {
  return std::ranges::adjacent_find(data, [&](const Cells& one, const Cells& next) {
           if (column >= std::min(one.size(), next.size()) || one[column] == next[column]) return false;
           const std::size_t dash = one[column].find('-');
           return dash != std::string::npos && next[column].ends_with(one[column].substr(dash));
         }) != data.end();
}

void append_to_time(const char* text, std::size_t column, CsvLayout& layout) {
  layout.time_pieces.push_back({.text = text, .name = layout.columns[column], .column = column});
}

// Adds a column of AM and PM that follows the time.
void add_half_day(const std::vector<Cells>& data, const TimeColumns& found, CsvLayout& layout) {
  const std::size_t next = (layout.time_pieces.empty() ? *layout.time : layout.time_pieces.back().column) + 1;
  const auto completes = [&](const Cells& row) {
    if (next >= row.size() || (lower_case(row[next]) != "am" && lower_case(row[next]) != "pm")) return false;
    return is_time_cell(time_of_row(row, layout) + " " + row[next]);
  };
  if (std::ranges::count(found.free, next) == 0 || std::ranges::none_of(data, completes)) return;
  if (layout.time_pieces.empty()) append_to_time("", *layout.time, layout);
  append_to_time(" ", next, layout);
}

// Where the time is only a day or a time of day, adds the column with the rest.
void complete_time(const std::vector<Cells>& data, const ReadingFormat& format, const TimeColumns& found, CsvLayout& layout) {
  // Of `columns`, one that is named as a time, and then the nearest. A day usually stands before its time.
  const auto partner = [&](std::size_t of, std::vector<std::size_t> columns, double side) -> std::optional<std::size_t> {
    // "10.10.10" is also a date.
    std::erase(columns, of);
    if (columns.empty()) return std::nullopt;
    return std::ranges::min(columns, {}, [&](std::size_t column) {
      return std::tuple(zone_of_name(layout.columns[column]) != zone_of_name(layout.columns[of]),
                        is_time_name(layout.columns[of]) && !is_time_name(layout.columns[column]),
                        std::abs(static_cast<double>(column) - static_cast<double>(of) - side));
    });
  };
  const auto day_for = [&](std::size_t time) {
    const bool is_stated = !format.time.empty() && layout.time != time && std::ranges::count(found.days, *layout.time) > 0;
    return is_stated ? layout.time : partner(time, found.days, -0.5);
  };
  const auto pair_with = [&](std::size_t time) {
    const auto day = day_for(time);
    if (!day || (layout.time != time && std::ranges::count(found.days, *layout.time) == 0)) return false;
    append_to_time("", *day, layout);
    append_to_time(" ", time, layout);
    layout.time_pieces.back().has_zone = has_zones(data, time);
    layout.time = time;
    return true;
  };
  const auto time_of_day =
      std::ranges::count(found.times_of_day, *layout.time) > 0 ? layout.time : partner(*layout.time, found.times_of_day, 0.5);
  if (time_of_day && pair_with(*time_of_day)) return;
  if (format.time.empty() && !layout.fields.empty() && std::ranges::count(found.days, *layout.time) > 0)
    for (const std::size_t column : found.free)
      if (is_column_of(data, column, is_unix_time_cell) && has_unix_times_of(data, column, *layout.time)) {
        layout.time = column;
        return;
      }
  if (format.clock != ClockKind::kUnknown || format.time_unit_ms > 0) return;
  for (const std::size_t column : found.free) {
    if (time_part_of_name(layout.columns[column]) == TimePart::kNone) continue;
    const auto day = day_for(column);
    const auto digits = !day ? std::nullopt : digits_of_times(data, layout, column, *day);
    if (!digits || !pair_with(column)) continue;
    layout.time_pieces.back().digits = *digits;
    if (*digits > 0 || time_part_of_name(layout.columns[column]) != TimePart::kHour) return;
    // They follow the hour directly. In an hourly table, `min` is a minimum.
    for (const TimePart part : {TimePart::kMinute, TimePart::kSecond}) {
      const std::size_t next = layout.time_pieces.back().column + 1;
      const auto fits = [&](const std::string& cell) {
        return is_time_cell(part == TimePart::kMinute ? "0:" + cell + ":0" : "0:0:" + cell);
      };
      if (std::ranges::count(found.free, next) == 0 || time_part_of_name(layout.columns[next]) != part ||
          !is_column_of(data, next, fits))
        break;
      if (lower_case(layout.columns[next]) == "min" && data.size() > 1 && !repeats(data, column)) break;
      append_to_time(":", next, layout);
    }
    return;
  }
}

bool is_day_key(const KeyText& key) {
  // Only a key `date` writes a day as its midnight: any other passes midnight once a day.
  const bool is_date = lower_case(key.name) == "date";
  const std::string text = is_date ? without_midnight(key.text) : key.text;
  if (const auto cell = parse_time_cell(text, DateOrder::kUnknown))
    return cell->kind != TimeCell::Kind::kTimeOfDay && !cell->has_time_of_day;
  return is_date && !is_unix_time_cell(text) && is_compact_date(text);
}

bool is_time_of_day_key(const KeyText& key) {
  const auto cell = parse_time_cell(key.text, DateOrder::kUnknown);
  return (cell && cell->kind == TimeCell::Kind::kTimeOfDay) || (key.is_string && with_colons(key.text, 0));
}

// The day with the keys that give its time of day; empty if there are none.
std::vector<TimePiece> complete_day(const KeyText& day, const std::vector<KeyText>& keys, const ReadingFormat& format) {
  const bool has_seconds =
      std::ranges::any_of(keys, [](const KeyText& key) { return time_part_of_name(key.name) == TimePart::kSecond; });
  const auto key_of = [&](TimePart part) {
    return std::ranges::find_if(keys, [&](const KeyText& key) {
      const bool fits = part != TimePart::kTimeOfDay || is_time_of_day_key(key);
      // In an hourly message, `min` is a minimum.
      return &key != &day && time_part_of_name(key.name) == part && fits && (has_seconds || lower_case(key.name) != "min");
    });
  };
  std::vector<TimePiece> pieces{{.name = day.name}};
  if (const auto time = key_of(TimePart::kTimeOfDay); time != keys.end()) return {pieces[0], {.text = " ", .name = time->name}};
  // Without `fields`, the hour is one of them.
  for (const TimePart part : {TimePart::kHour, TimePart::kMinute, TimePart::kSecond}) {
    const auto key = key_of(part);
    if (key == keys.end() || format.fields.empty()) break;
    if (part == TimePart::kHour && !with_colons(key->text, 0) && !is_time_cell(key->text)) break;
    pieces.push_back({.text = part == TimePart::kHour ? " " : ":", .name = key->name});
  }
  if (pieces.size() == 1) pieces.clear();
  return pieces;
}

// The column with those that complete it.
std::vector<TimePiece> pieces_of(std::size_t column, const std::vector<Cells>& data, const ReadingFormat& format,
                                 const TimeColumns& found, CsvLayout layout) {
  layout.time = column;
  complete_time(data, format, found, layout);
  add_half_day(data, found, layout);
  if (layout.time_pieces.empty()) append_to_time("", *layout.time, layout);
  return std::move(layout.time_pieces);
}

// The index of the candidate that the first rows show to be the time.
std::size_t choose_by_first_rows(const std::vector<Cells>& data, const std::vector<std::vector<TimePiece>>& candidates) {
  if (candidates.size() == 1) return 0;
  TimeChoice choice;
  std::optional<std::size_t> presumed;
  const auto is_time = [](const WrittenTime& time) { return position_of(time).has_value(); };
  for (const Cells& row : data) {
    Reading reading{.written = WrittenTime{}};
    for (const auto& pieces : candidates) reading.possible_times.push_back(possible_time_of(row, pieces, NumberReader(0, '.')));
    if (!presumed && std::ranges::any_of(reading.possible_times, is_time)) presumed = presumed_time(reading.possible_times);
    choice.observe(reading, {});
  }
  const std::optional<std::string> time = choice.time();
  return time ? static_cast<std::size_t>(std::ranges::find(candidates, *time, names_of) - candidates.begin())
              : presumed.value_or(0);
}

}  // namespace

WrittenTime possible_time_of(const Cells& row, const std::vector<TimePiece>& pieces, NumberReader numbers) {
  const auto cell = [&](const TimePiece& piece) { return piece.column < row.size() ? row[piece.column] : std::string(); };
  WrittenTime time{.text = pieces.size() == 1 ? cell(pieces[0]) : join_time(pieces, cell),
                   .zone_minutes = zone_of_names(pieces),
                   .has_other_columns = true,
                   .name = names_of(pieces)};
  if (!is_number_time(time.text)) return time;
  time.unit_ms = unit_ms_of_name(time.name);
  if (const auto number = numbers.read(time.text)) time.number = number->number;
  return time;
}

void find_time(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout) {
  const TimeColumns found = find_time_columns(data, layout);
  std::vector<std::size_t> columns = layout.time ? std::vector{*layout.time} : found.candidates;
  const std::size_t wanted = format.fields.empty() ? format.width : format.fields.size();
  if (columns.empty() && !layout.has_header && std::ranges::count(found.free, 0U) > 0 && layout.columns.size() == wanted + 1 &&
      is_column_of(data, 0, is_unix_time_cell))
    columns = {0};
  if (columns.empty()) return;
  // Of too many, the first that change or have a known name remain.
  if (columns.size() > kPossibleTimesMax) {
    std::ranges::stable_partition(columns, [&](std::size_t column) { return varies(data, column); });
    std::ranges::stable_partition(columns, [&](std::size_t column) { return is_time_name(layout.columns[column]); });
    columns.resize(kPossibleTimesMax);
  }
  std::vector<std::vector<TimePiece>> candidates;
  for (const std::size_t column : columns) {
    std::vector<TimePiece> pieces = pieces_of(column, data, format, found, layout);
    if (std::ranges::count(candidates, names_of(pieces), names_of) == 0) candidates.push_back(std::move(pieces));
  }
  const std::vector<TimePiece>& time = candidates[choose_by_first_rows(data, candidates)];
  // The time of day follows its day.
  layout.time = time[std::min<std::size_t>(1, time.size() - 1)].column;
  if (time.size() > 1) layout.time_pieces = time;
  if (format.time.empty()) layout.possible_times = std::move(candidates);
}

std::vector<TimePiece> complete_time_key(const std::string& name, const std::vector<KeyText>& keys, const ReadingFormat& format) {
  const auto day = keys.size() > 1 ? std::ranges::find_if(keys, is_day_key) : keys.end();
  if (day != keys.end()) {
    std::vector<TimePiece> pieces = complete_day(*day, keys, format);
    if (std::ranges::count(pieces, std::optional(name), &TimePiece::name) > 0) return pieces;
  }
  return {{.name = name}};
}

}  // namespace tideline::series
