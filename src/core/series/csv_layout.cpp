#include "core/series/csv_layout.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <functional>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/compact_dates.h"
#include "core/series/number_clock.h"
#include "core/series/time_cells.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

using Cells = std::vector<std::string>;
using Rows = std::span<const std::string_view>;

// By preference: a file with semicolons or tabs may have commas in its numbers, and any may have spaces in its times.
constexpr std::array<char, 5> kDelimiters{'\t', ';', '|', ',', ' '};
constexpr std::size_t kColumnsMax = 16'384;
constexpr std::size_t kColumnsShown = 12;

Error layout_error(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

Cells cells_of(std::string_view row, char delimiter) {
  Cells cells;
  (void)split_cells(row, delimiter, cells);
  return cells;
}

std::size_t count_numbers(const Cells& cells) { return static_cast<std::size_t>(std::ranges::count_if(cells, is_number_cell)); }
std::size_t count_filled(const Cells& cells) { return cells.size() - static_cast<std::size_t>(std::ranges::count(cells, "")); }

// "# x,y,z" is NumPy's header.
std::string_view uncommented(std::string_view row) { return row.substr(row.starts_with("# ") ? 2 : 0); }

// "3" as the position 2.
std::optional<std::size_t> column_number(std::string_view name) {
  std::size_t number = 0;
  const auto [rest, error] = std::from_chars(name.data(), name.data() + name.size(), number);
  return error == std::errc() && rest == name.data() + name.size() && number > 0 ? std::optional(number - 1) : std::nullopt;
}

// The exact name, or else the name in any case.
std::vector<std::size_t> columns_named(const Cells& columns, std::string_view name) {
  std::vector<std::size_t> exact, similar;
  const std::string lower = lower_case(name);
  for (std::size_t i = 0; i < columns.size(); ++i)
    if (columns[i].size() == name.size() && lower_case(columns[i]) == lower) (columns[i] == name ? exact : similar).push_back(i);
  return exact.empty() ? similar : exact;
}

std::string list_of_columns(const Cells& names) {
  std::string text;
  for (std::size_t i = 0; i < std::min(names.size(), kColumnsShown); ++i)
    text += fmt::format("{}'{}'", i == 0 ? "" : ", ", printable(names[i], 40));
  return names.size() > kColumnsShown ? text + ", ..." : text;
}

Result<std::size_t> find_column(const CsvLayout& layout, const std::string& name) {
  const std::vector<std::size_t> found = columns_named(layout.columns, name);
  if (found.size() == 1) return found[0];
  if (found.size() > 1)
    return layout_error(fmt::format("columns {} and {} are both named '{}': rename one, or give its number", found[0] + 1,
                                    found[1] + 1, printable(name)));
  if (const auto number = column_number(name); number && *number < layout.columns.size()) return *number;
  if (!layout.has_header)
    return layout_error(fmt::format("there is no header row to find '{}' in: add one, or give a column's number, 1 to {}",
                                    printable(name), layout.columns.size()));
  return layout_error(
      fmt::format("there is no column '{}'; the columns are {}", printable(name), list_of_columns(layout.columns)));
}

// The row that has all the fields' names, with the delimiter that splits it best.
std::optional<CsvLayout> find_named_header(Rows rows, std::span<const char> delimiters, const ReadingFormat& format) {
  if (std::ranges::all_of(format.fields, [](const std::string& name) { return column_number(name).has_value(); }))
    return std::nullopt;
  for (std::size_t row = 0; row < rows.size(); ++row) {
    const std::string_view text = uncommented(rows[row]);
    for (const char delimiter : delimiters) {
      Cells cells = cells_of(text, delimiter);
      const auto is_there = [&](const std::string& name) { return !columns_named(cells, name).empty(); };
      if (cells.size() > kColumnsMax || !std::ranges::all_of(format.fields, is_there)) continue;
      // A title may mention the fields.
      const bool has_data = row + 1 < rows.size() && count_numbers(cells_of(rows[row + 1], delimiter)) > 0;
      if (delimiter == ' ' && cells.size() > 1 && !has_data) continue;
      return CsvLayout{.delimiter = cells.size() > 1 ? delimiter : '\0',
                       .first_row = row + 1,
                       .columns = std::move(cells),
                       .has_header = true};
    }
  }
  return std::nullopt;
}

std::size_t most_frequent(const std::map<std::size_t, std::size_t>& counts) {
  return std::ranges::max_element(counts, {}, [](const auto& entry) { return std::pair(entry.second, entry.first); })->first;
}

// The first that splits most rows of data.
char find_delimiter(Rows rows, std::span<const char> delimiters) {
  const auto data_rows = std::ranges::count_if(rows, is_data_row);
  for (const char delimiter : delimiters) {
    const auto is_split = [&](std::string_view row) {
      const Cells cells = cells_of(row, delimiter);
      return cells.size() > 1 && std::ranges::any_of(cells, is_value_cell);
    };
    if (const auto split = std::ranges::count_if(rows, is_split); split > 0 && 2 * split >= data_rows) return delimiter;
  }
  return '\0';
}

// Without names to look for, the header is the fullest row without numbers above the data.
Result<CsvLayout> find_any_header(Rows rows, std::span<const char> delimiters) {
  CsvLayout layout{.delimiter = find_delimiter(rows, delimiters)};
  std::vector<Cells> table;
  std::map<std::size_t, std::size_t> rows_by_values;
  const auto count_values = [](const Cells& cells) {
    return static_cast<std::size_t>(std::ranges::count_if(cells, is_value_cell));
  };
  for (const std::string_view row : rows) {
    table.push_back(cells_of(uncommented(row), layout.delimiter));
    if (const std::size_t values = count_values(table.back()); values > 0) ++rows_by_values[values];
  }
  if (rows_by_values.empty())
    return layout_error(fmt::format("expected rows of numbers as CSV or JSON, found '{}'", printable(rows.back(), 60)));
  const std::size_t usual = most_frequent(rows_by_values);
  const auto data = std::ranges::find_if(table, [&](const Cells& cells) { return count_values(cells) >= usual; });
  if (data->size() > kColumnsMax) return layout_error(fmt::format("expected at most {} columns", kColumnsMax));
  // A row of units follows the header, and a title of one cell comes before that of a single column.
  std::size_t fullest = usual - 1;
  for (auto row = table.begin(); row != data; ++row) {
    const std::size_t filled = count_filled(*row);
    if (count_numbers(*row) > 0 || row->size() > kColumnsMax ||
        (filled <= fullest && !(filled == 1 && fullest == 1 && usual == 1)))
      continue;
    fullest = filled;
    layout.columns = *row;
    layout.first_row = static_cast<std::size_t>(row - table.begin()) + 1;
    layout.has_header = true;
  }
  if (layout.has_header) return layout;
  // Rows with some values missing are data too.
  const auto first = std::ranges::find_if(
      table, [&](const Cells& cells) { return cells.size() == data->size() || count_values(cells) == cells.size(); });
  layout.first_row = static_cast<std::size_t>(first - table.begin());
  for (std::size_t i = 0; i < data->size(); ++i) layout.columns.push_back(std::to_string(i + 1));
  return layout;
}

// Whether most of the column's filled cells are of that kind.
template <typename Kind>
bool is_column_of(const std::vector<Cells>& data, std::size_t column, const Kind& is_kind) {
  std::size_t filled = 0, fitting = 0;
  for (const Cells& cells : data) {
    if (column >= cells.size() || cells[column].empty()) continue;
    ++filled;
    fitting += is_kind(cells[column]) ? 1U : 0U;
  }
  return 2 * fitting > filled;
}

bool have_same_cells(const std::vector<Cells>& data, std::size_t one, std::size_t other) {
  return std::ranges::all_of(data,
                             [&](const Cells& row) { return std::max(one, other) >= row.size() || row[one] == row[other]; });
}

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

// Whether both columns advance alike, as the start and the end of an interval do, or UTC and local time.
bool keep_pace(const std::vector<Cells>& data, std::size_t one, std::size_t other) {
  std::vector<std::pair<TimeCell, TimeCell>> rows;
  for (const Cells& cells : data) {
    if (std::max(one, other) >= cells.size()) continue;
    const auto left = parse_time_cell(cells[one], DateOrder::kUnknown),
               right = parse_time_cell(cells[other], DateOrder::kUnknown);
    if (left && right) rows.emplace_back(*left, *right);
  }
  for (std::size_t order = 0; !rows.empty() && order < rows[0].first.ms.size(); ++order) {
    const auto span = [&](const TimeCell& from, const TimeCell& to) {
      return from.ms[order] && to.ms[order] ? *to.ms[order] - *from.ms[order] : 0;
    };
    const double left = span(rows.front().first, rows.back().first), right = span(rows.front().second, rows.back().second);
    if (left != 0 && right / left >= 0.5 && right / left <= 2) return true;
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

// Whether its numbers or times of day go up and down, as those of a duration do.
bool is_unordered(const std::vector<Cells>& data, std::size_t column) {
  bool rises = false, falls = false;
  std::optional<double> previous;
  for (const Cells& row : data) {
    if (column >= row.size()) continue;
    const std::optional<TimeCell> time = parse_time_cell(row[column], DateOrder::kUnknown);
    if (time && time->kind != TimeCell::Kind::kTimeOfDay) continue;
    std::optional<double> value = time ? time->ms[0] : whole_number(row, column);
    if (!value) continue;
    if (const auto number = NumberReader(0, '.').read(row[column]); !time && number && is_number_cell(row[column]))
      value = number->number;
    // Midnight is no step back.
    if (previous && (!time || std::abs(*value - *previous) < kDayMs / 2)) {
      rises = rises || *value > *previous;
      falls = falls || *value < *previous;
    }
    rises = rises || !time;
    previous = value;
  }
  return rises && falls;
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
    if ((is_dated || is_compact) && (has_midnights || !is_column_of(data, column, has_colon)) &&
        !is_column_of(data, column, is_unix_time_cell))
      found.days.push_back(column);
    else if (is_dated && is_column_of(data, column, [](const std::string& cell) { return cell.find(':') <= 2; }))
      found.times_of_day.push_back(column);
  }
  // A serial number may spell dates, so they come last.
  if (found.candidates.empty() && !compact.empty()) found.candidates = {compact[0]};
  return found;
}

// Where the time is only a day or a time of day, adds the column with the rest.
void complete_time(const std::vector<Cells>& data, const ReadingFormat& format, const TimeColumns& found, CsvLayout& layout) {
  // "10.10.10" is also a date.
  const auto day_for = [&](std::size_t time) {
    return std::ranges::find_if(found.days, [&](std::size_t column) { return column != time; });
  };
  const auto pair_with = [&](std::size_t time) {
    const auto day = day_for(time);
    if (day == found.days.end() || (layout.time != *day && layout.time != time)) return false;
    layout.date = *day;
    layout.time = time;
    return true;
  };
  if (!found.times_of_day.empty() && pair_with(found.times_of_day[0])) return;
  if (format.time.empty() && !layout.fields.empty() && std::ranges::count(found.days, *layout.time) > 0)
    for (const std::size_t column : found.free)
      if (is_column_of(data, column, is_unix_time_cell) && has_unix_times_of(data, column, *layout.time)) {
        layout.time = column;
        return;
      }
  if (format.clock != ClockKind::kUnknown || format.time_unit_ms > 0) return;
  for (const std::size_t column : found.free) {
    const auto day = day_for(column);
    const auto digits = day == found.days.end() ? std::nullopt : digits_of_times(data, layout, column, *day);
    if (!digits || !pair_with(column)) continue;
    layout.time_digits = *digits;
    if (*digits > 0 || time_part_of_name(layout.columns[column]) != TimePart::kHour) return;
    // They follow the hour directly. In an hourly table, `min` is a minimum.
    for (const TimePart part : {TimePart::kMinute, TimePart::kSecond}) {
      const std::size_t next = column + layout.finer.size() + 1;
      const auto fits = [&](const std::string& cell) {
        return is_time_cell(part == TimePart::kMinute ? "0:" + cell + ":0" : "0:0:" + cell);
      };
      if (std::ranges::count(found.free, next) == 0 || time_part_of_name(layout.columns[next]) != part ||
          !is_column_of(data, next, fits))
        break;
      if (lower_case(layout.columns[next]) == "min" && data.size() > 1 && !repeats(data, column)) break;
      layout.finer.push_back(next);
    }
    return;
  }
}

Status find_time(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout) {
  const TimeColumns found = find_time_columns(data, layout);
  const std::vector<std::size_t>& days = found.days;
  std::vector<std::size_t> candidates = found.candidates;
  // Dates in one column, and times of day in another.
  const bool has_pair = !days.empty() && !found.times_of_day.empty();
  const std::size_t wanted = format.fields.empty() ? format.width : format.fields.size();
  if (!layout.time) {
    const auto prefer = [&](const auto& is_better) {
      if (std::ranges::any_of(candidates, is_better)) std::erase_if(candidates, std::not_fn(is_better));
    };
    const auto is_named = [&](std::size_t column) { return is_time_name(layout.columns[column]); };
    if (has_pair) std::erase(candidates, days[0]);
    // The range of a query, or the date of an export, is the same in every row.
    prefer([&](std::size_t column) { return varies(data, column); });
    // A day that several rows share says less than their full times.
    const auto is_shared_day = [&](std::size_t column) { return std::ranges::count(days, column) > 0 && repeats(data, column); };
    const auto is_full_time = [&](std::size_t column) {
      return (is_column_of(data, column, has_colon) && !is_shared_day(column)) || is_column_of(data, column, is_unix_time_cell);
    };
    if (std::ranges::any_of(candidates, is_full_time)) std::erase_if(candidates, is_shared_day);
    // Beside full times, a column `time` may be a duration. A command's first row cannot show that it is none.
    const auto is_duration = [&](std::size_t column) {
      if (is_column_of(data, column, is_unix_time_cell)) return false;
      if (std::ranges::count(found.times_of_day, column) > 0) return !has_pair && is_unordered(data, column);
      return !is_column_of(data, column, is_time_cell) && is_unordered(data, column);
    };
    const auto is_named_date = [&](std::size_t column) {
      return is_named(column) && is_full_time(column) && std::ranges::count(found.times_of_day, column) == 0;
    };
    if (data.size() == 1 && !has_pair) prefer(is_named_date);
    if (std::ranges::any_of(candidates, [&](std::size_t column) { return is_full_time(column) && !is_duration(column); }))
      std::erase_if(candidates, is_duration);
    prefer(is_named);
    const auto other = std::ranges::find_if(candidates, [&](std::size_t column) {
      return !have_same_cells(data, candidates[0], column) && !keep_pace(data, candidates[0], column);
    });
    // A caller that expects no fields only asks for their names.
    if (other != candidates.end() && !is_named(candidates[0]) && wanted > 0)
      return layout_error(fmt::format("the columns '{0}' and '{1}' both have times: set `time: {0}` or `time: {1}`",
                                      printable(layout.columns[candidates[0]], 40), printable(layout.columns[*other], 40)));
    if (!candidates.empty())
      layout.time = candidates[0];
    else if (!layout.has_header && std::ranges::count(found.free, 0U) > 0 && layout.columns.size() == wanted + 1 &&
             is_column_of(data, 0, is_unix_time_cell))
      layout.time = 0;
  }
  if (layout.time) complete_time(data, format, found, layout);
  return {};
}

// The columns with numbers that have no other use.
Status find_unnamed_fields(const std::vector<Cells>& data, const ReadingFormat& format, CsvLayout& layout) {
  Cells names;
  for (std::size_t column = 0; column < layout.columns.size(); ++column) {
    // A column without a name is a data frame's index.
    if (column == layout.time || column == layout.date || column == layout.sensor || layout.columns[column].empty() ||
        is_time_name(layout.columns[column]) || std::ranges::count(layout.labels, column) > 0 ||
        !is_column_of(data, column, is_value_cell))
      continue;
    layout.fields.push_back(column);
    names.push_back(layout.columns[column]);
  }
  const std::size_t wanted = format.fields.empty() ? format.width : format.fields.size();
  if (names.empty()) return layout_error("no column has numbers; the columns are " + list_of_columns(layout.columns));
  if (wanted == 0 || names.size() == wanted) return {};
  return layout_error(fmt::format("expected {} column{} of numbers, found {} ({}): choose by name or number with `fields`",
                                  wanted, wanted == 1 ? "" : "s", names.size(), list_of_columns(names)));
}

}  // namespace

bool split_cells(std::string_view row, char delimiter, std::vector<std::string>& cells) {
  cells.clear();
  const auto is_delimiter = [&](char each) {
    return delimiter != '\0' && (each == delimiter || (delimiter == ' ' && each == '\t'));
  };
  if (delimiter == ' ') row = trim_blanks(row);
  bool is_well_formed = true;
  for (std::size_t at = 0; at <= row.size(); ++at) {
    while (at < row.size() && (row[at] == ' ' || (row[at] == '\t' && delimiter != '\t'))) ++at;
    std::string cell;
    const bool is_quoted = at < row.size() && row[at] == '"';
    if (is_quoted) {
      for (++at; at < row.size() && (row[at] != '"' || row.substr(at, 2) == "\"\""); ++at) {
        if (row[at] == '"') ++at;
        cell += row[at];
      }
      is_well_formed = is_well_formed && at < row.size();
      at = std::min(at + 1, row.size());
    }
    const std::size_t begin = at;
    while (at < row.size() && !is_delimiter(row[at])) ++at;
    const std::string_view rest = trim_blanks(row.substr(begin, at - begin));
    is_well_formed = is_well_formed && (!is_quoted || rest.empty());
    cells.push_back(std::string(trim_blanks(cell)).append(rest));
  }
  return is_well_formed;
}

bool is_unix_time_cell(std::string_view cell) {
  return is_number_cell(cell) && cell.find_first_of(".,") >= 10 && cell.size() >= 10;
}

std::string time_of_row(const Cells& cells, const CsvLayout& layout) {
  const auto cell = [&](std::size_t column) { return column < cells.size() ? cells[column] : std::string(); };
  std::string time = cell(*layout.time);
  if (!layout.date) return time;
  for (const std::size_t column : layout.finer) time += ":" + cell(column);
  return fmt::format("{} {}", without_midnight(cell(*layout.date)), with_colons(time, layout.time_digits).value_or(time));
}

bool is_data_row(std::string_view row) {
  return !row.starts_with('#') && std::ranges::any_of(kDelimiters, [&](char delimiter) {
    const Cells cells = cells_of(row, delimiter);
    const auto values = static_cast<std::size_t>(std::ranges::count_if(cells, is_value_cell));
    // A title is words with spaces, and may have a number among them.
    return delimiter == ' ' ? 2 * values > cells.size() : values > 0;
  });
}

Result<CsvLayout> find_layout(Rows rows, const ReadingFormat& format) {
  std::string_view first = rows.empty() ? "" : rows[0];
  if (first.size() > 2 && first.front() == '"' && first.back() == '"') first = first.substr(1, first.size() - 2);
  const bool has_sep = first.size() >= 5 && lower_case(first.substr(0, 4)) == "sep=";
  const std::span<const char> delimiters = has_sep ? std::span(first).subspan(4, 1) : std::span<const char>(kDelimiters);
  rows = rows.subspan(has_sep ? 1 : 0);
  if (rows.empty()) return layout_error("expected rows of numbers as CSV or JSON, found none");
  std::optional<CsvLayout> layout = find_named_header(rows, delimiters, format);
  if (!layout) {
    TIDELINE_TRY(layout, find_any_header(rows, delimiters));
  }
  std::vector<Cells> data;
  for (const std::string_view row : rows.subspan(layout->first_row)) data.push_back(cells_of(row, layout->delimiter));
  layout->first_row += has_sep ? 1 : 0;

  // Without a header, names stand for the columns in their order.
  const bool is_by_order = !layout->has_header && !std::ranges::all_of(format.fields, [](const std::string& name) {
    return column_number(name).has_value();
  });
  for (std::size_t i = 0; !is_by_order && i < format.fields.size(); ++i) {
    TIDELINE_TRY(layout->fields.emplace_back(), find_column(*layout, format.fields[i]));
  }
  for (const std::string& label : format.labels) {
    TIDELINE_TRY(layout->labels.emplace_back(), find_column(*layout, label));
  }
  if (!format.sensor.empty()) {
    TIDELINE_TRY(layout->sensor, find_column(*layout, format.sensor));
  }
  if (!format.time.empty() && format.time != "none") {
    TIDELINE_TRY(layout->time, find_column(*layout, format.time));
  }
  if (format.time != "none") TIDELINE_CHECK_OK(find_time(data, format, *layout));
  if (layout->fields.empty()) TIDELINE_CHECK_OK(find_unnamed_fields(data, format, *layout));
  return std::move(*layout);
}

Result<bool> follow_header(const Cells& cells, CsvLayout& layout) {
  if (!layout.has_header || cells.empty() || cells.size() > kColumnsMax) return false;
  if (cells == layout.columns) return true;
  if (std::any_of(cells.rbegin(), cells.rend(), is_number_cell)) return false;
  CsvLayout next = layout;
  next.columns = cells;
  // Each of the files may have had a byte order mark.
  std::string& first = next.columns[0];
  if (first.starts_with("\xef\xbb\xbf")) first = cells_of(std::string_view(first).substr(3), '\0')[0];
  const bool is_comment = first.starts_with("# ") || first == "#";
  first = std::string(uncommented(first));
  if (layout.delimiter == ' ' && is_comment) next.columns.erase(next.columns.begin());
  if (next.columns == layout.columns) return true;
  // A comment or a line of a log may mention the fields.
  const auto is_known = [&](const std::string& name) { return !columns_named(layout.columns, name).empty(); };
  if ((is_comment || layout.delimiter == ' ') && !std::ranges::all_of(next.columns, is_known)) return false;

  std::size_t found = 0;
  std::optional<std::string> lacking;
  const auto move = [&](std::size_t& column) {
    const std::vector<std::size_t> named = columns_named(next.columns, layout.columns[column]);
    if (named.size() != 1 && !lacking) lacking = layout.columns[column];
    if (named.size() != 1) return;
    found += layout.columns[column].empty() ? 0U : 1U;
    column = named[0];
  };
  std::ranges::for_each(next.fields, move);
  std::ranges::for_each(next.labels, move);
  std::ranges::for_each(next.finer, move);
  for (std::optional<std::size_t>* column : {&next.time, &next.date, &next.sensor})
    if (*column) move(**column);
  if (!lacking && found > 0) {
    layout = std::move(next);
    return true;
  }
  const bool has_time = layout.time && !columns_named(next.columns, layout.columns[*layout.time]).empty();
  if (is_comment || (found < 2 && !has_time) || count_filled(cells) < 2 ||
      std::ranges::any_of(cells, [](const std::string& cell) { return is_value_cell(cell) || is_time_cell(cell); }))
    return false;
  return layout_error(fmt::format("another header has no single column '{}'; its columns are {}", printable(*lacking, 40),
                                  list_of_columns(next.columns)));
}

}  // namespace tideline::series
